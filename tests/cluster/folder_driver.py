"""A Docker volume driver that gives every agent the same directory, and fences nobody.

It notes each call in the file `calls`. An unmount takes 5 seconds, and fails while `busy` exists.
"""

from holdfast_playground.launchers import LINUX_ISOLATION
from holdfast_playground.mesos_command import PATH

DRIVER = """\
#!/bin/sh
if [ "$1" = mount ]; then
  echo "mount $AGENT" >> {folder}/calls
  echo {folder}/volume
elif [ -e {folder}/busy ]; then
  exit 1
else
  sleep 5
  echo "unmount $AGENT" >> {folder}/calls
fi
"""


def install(folder):
    """Write the driver's program into the folder, and return the directory of the volume."""
    volume, programs = folder / "volume", folder / "bin"
    volume.mkdir()
    programs.mkdir()
    (programs / "dvdcli").write_text(DRIVER.format(folder=folder))
    (programs / "dvdcli").chmod(0o755)
    return volume


def agent_settings(folder, agents):
    """Return the settings with which that many agents use the driver."""
    return tuple(
        {
            "MESOS_ISOLATION": f"{LINUX_ISOLATION},docker/volume",
            "MESOS_DOCKER_VOLUME_CHECKPOINT_DIR": str(folder / f"checkpoints-{number}"),
            "PATH": f"{folder / 'bin'}:{PATH}",
            "AGENT": str(number),
        }
        for number in range(1, agents + 1)
    )
