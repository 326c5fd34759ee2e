"""Starts Mesosphere's `dcos` 0.6.1, which is installed into the user's cache at the first use.

The libraries that it pins are too old for this Python, so it uses those of the project.
"""

import collections.abc
import subprocess
import sys
import warnings

PACKAGES = ["dcoscli==0.6.1", "dcos==0.6.1", "docopt==0.6.2", "pager==3.3", "prettytable==0.7.2"]
PACKAGES += ["toml==0.10.2", "retrying==1.4.2", "six==1.17.0", "pkginfo==2.0"]
PACKAGES += ["setuptools==81.0.0"]  # the last release with pkg_resources


def attach(shell, dcos):
    """Give the shell a `dcos` that is logged in to this cluster, and that reports nothing."""
    from holdfast.conda.cache import cached

    def install(folder):
        pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--target", folder]
        subprocess.run([*pip, *PACKAGES], check=True)

    shell.add_program("dcos", "dcos_command.py", cached("dcos", " ".join(PACKAGES), install))
    config = shell.checkout.parent / ".dcos" / "clusters" / "playground" / "dcos.toml"
    config.parent.mkdir(parents=True)
    config.touch(0o600)
    config.write_text(
        f'[core]\nreporting = false\ntimeout = 60\ndcos_url = "{dcos.url}"\n'
        f'dcos_acs_token = "{dcos.accounts.token}"\n'
    )


if __name__ == "__main__":
    sys.path.insert(0, sys.argv.pop(1))
    warnings.simplefilter("ignore")  # of its age
    for name in ("Mapping", "MutableMapping", "Sequence", "Iterable"):
        setattr(collections, name, getattr(collections.abc, name))
    from dcoscli.main import main

    sys.exit(main())
