"""Why an image is not accepted."""


class ImageRefused(Exception):
    """The message has the cause and the remedy."""


class Unreachable(ImageRefused):
    """The registry gave no answer about the image."""


class Denied(Unreachable):
    """The registry asks for a login. Some also do so for a repository that does not exist."""


class Unpinnable(ImageRefused):
    """Agents may be able to pull the image by its name, but not by a digest."""


class AbortsAgent(ImageRefused):
    """A launch of the image would end the agent's process, so no agent may even try it."""


class StillScanning(Exception):
    """The scanner has not ended yet. It goes on, and a later request gets its result."""
