"""The servers that tests run, from their makers' jars on Maven Central, conda-forge or Debian.

Each is fetched once, into the cache of this user. Only `./test --all` and `--long` get here.
"""

import fcntl
import hashlib
import platform
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from io import BytesIO
from pathlib import Path

from holdfast_playground.library import cache_directory

CACHE = cache_directory().parent / "releases"
POM = """<project><modelVersion>4.0.0</modelVersion>
<groupId>holdfast</groupId><artifactId>tests</artifactId><version>1</version>
<dependencies>{}</dependencies></project>
"""
DEBIAN_KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
COPY = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"


def jars(*artifacts: str) -> list[Path]:
    """Return the jars of each GROUP:NAME:VERSION[:CLASSIFIER], and all that they need to run."""

    def resolve(folder: Path) -> None:
        tags = ("groupId", "artifactId", "version", "classifier")
        named = (zip(tags, each.split(":"), strict=False) for each in artifacts)
        parts = ("".join(f"<{tag}>{text}</{tag}>" for tag, text in each) for each in named)
        needed = "".join(f"<dependency>{each}</dependency>" for each in parts)
        (folder / "pom.xml").write_text(POM.format(needed))
        options = ("--batch-mode", "--quiet", "--strict-checksums", "-DincludeScope=runtime")
        _run("mvn", *options, f"--file={folder}/pom.xml", f"-DoutputDirectory={folder}", COPY)

    return sorted(cached("jars", artifacts, resolve).glob("*.jar"))


def conda(*packages: str) -> Path:
    """Return the prefix of an environment with these packages of conda-forge, such as `x=1.2`."""

    def install(folder: Path) -> None:
        options = ("--quiet", "--yes", "--channel=conda-forge", f"--prefix={folder / 'env'}")
        _run("micromamba", "create", *options, *packages)

    return cached(packages[0].replace("=", "-"), packages, install) / "env"


def java_home(version: int) -> Path:
    """Return a JAVA_HOME for a server that does not run on the machine's own Java."""
    return conda(f"openjdk={version}") / "lib/jvm"


def java_archive(version: int) -> Path:
    """Return a JRE_URI with that Java."""
    script = f'#!/bin/sh\nexec {java_home(version)}/bin/java "$@"\n'
    return archive(f"jre-{version}", script, lambda jre: add_text(jre, "jre/bin/java", script))


def debian(package: str, suite: str) -> Path:
    """Return the files of a package of another release of Debian. Nothing is installed."""

    def unpack(folder: Path) -> None:
        asked = ("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)")
        own = f"Release: {platform.freedesktop_os_release().get('VERSION_CODENAME')}"
        known = subprocess.check_output((*asked, own), text=True).split()
        mirror = next((each for each in known if "debian" in each), None)
        assert mirror, f"apt has no mirror of Debian, from which tests take {package}"
        with tempfile.TemporaryDirectory() as apt:
            Path(apt, "list").write_text(f"deb [signed-by={DEBIAN_KEYS}] {mirror} {suite} main\n")
            Path(apt).chmod(0o755)  # apt downloads as another user
            Path(apt, "lists/partial").mkdir(parents=True)
            places = (f"Etc::SourceList={apt}/list", f"State::Lists={apt}/lists", f"Cache={apt}")
            options = [f"-oDir::{each}" for each in (*places, "Etc::SourceParts=-")]
            for action in (("update", "--error-on=any"), ("download", package)):
                subprocess.run(("apt-get", "-qq", *options, *action), check=True, cwd=apt)
            (file,) = Path(apt).glob("*.deb")
            _run("dpkg-deb", "--extract", str(file), str(folder))

    return cached(package, suite, unpack)


def archive(name: str, recipe: object, fill: Callable[[tarfile.TarFile], None]) -> Path:
    """Return the archive NAME.tar that `fill` makes. It is made anew when `recipe` changes."""

    def pack(folder: Path) -> None:
        with tarfile.open(folder / f"{name}.tar", "w", dereference=True) as release:
            fill(release)

    return cached(name, recipe, pack) / f"{name}.tar"


def add_text(release: tarfile.TarFile, name: str, text: str) -> None:
    """Add an executable file to an archive."""
    file = tarfile.TarInfo(name)
    file.mode, file.size = 0o755, len(text.encode())
    release.addfile(file, BytesIO(text.encode()))


def cached(name: str, recipe: object, make: Callable[[Path], None]) -> Path:
    """Return a folder that `make` has filled. Programs of conda-forge cannot move afterwards."""
    folder = CACHE / f"{name}-{hashlib.sha256(repr(recipe).encode()).hexdigest()[:8]}"
    with _locked(folder.with_name(f"{folder.name}.lock")):
        if not (folder / "complete").exists():
            if folder.exists():
                shutil.rmtree(folder)
            folder.mkdir()
            make(folder)
            (folder / "complete").touch()
    return folder


@contextmanager
def _locked(file: Path) -> Iterator[None]:
    file.parent.mkdir(parents=True, exist_ok=True)
    with file.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _run(*command: str) -> None:
    assert shutil.which(command[0]), f"{command[0]} is missing: run ./setup --test-all"
    with tempfile.TemporaryDirectory() as empty:
        subprocess.run(command, check=True, timeout=1800, cwd=empty)
