"""The digest that the image of a pod was resolved to."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ImagePin:
    """What the scheduler found when it accepted an `image`. svc.yml has no key for it.

    Agents pull the manifest `digest`. `index` is the digest of the list that has it, if the name
    led to one. `signed_by` is the fingerprint of the key whose signature was verified, and
    `scanned_by` the digest of the scanner's command that accepted the image; "" if there was none.
    """

    digest: str
    index: str = ""
    signed_by: str = ""
    scanned_by: str = ""

    def reference(self, image: str) -> str:
        """Return the name under which agents pull exactly this manifest."""
        if image.endswith(f"@{self.digest}"):
            return image
        folder, slash, last = image.partition("@")[0].rpartition("/")
        return f"{folder}{slash}{last.partition(':')[0]}@{self.digest}"
