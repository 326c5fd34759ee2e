"""A ZooKeeper server newer than Debian's, downloaded once from Maven Central.

`MAVEN_CENTRAL_URL` names a mirror. `HOLDFAST_TEST_ZOOKEEPER=release` makes the tests of the store
and of its access rules use this server, too.
"""

import hashlib
import os
from pathlib import Path

import requests

from holdfast_playground.library import cache_directory

VERSION = "3.9.7"
CENTRAL = "https://repo.maven.apache.org/maven2"
SHA256 = {
    "org/apache/zookeeper/zookeeper/3.9.7/zookeeper-3.9.7.jar":
        "83c722c769bf63bd3890c547f1bccb054bb8669e2c6feb6e407a73c3d9fcba55",
    "org/apache/zookeeper/zookeeper-jute/3.9.7/zookeeper-jute-3.9.7.jar":
        "1f659b0a84518c28b3cc94a143d6139e5e49ec711ae5d942442e7b1e7fd47177",
    "org/slf4j/slf4j-api/2.0.13/slf4j-api-2.0.13.jar":
        "e7c2a48e8515ba1f49fa637d57b4e2f590b3f5bd97407ac699c3aa5efb1204a9",
    "org/slf4j/slf4j-simple/2.0.13/slf4j-simple-2.0.13.jar":
        "3153fe1d689cffb94f1530b58470c306685ba68844de8857116e3b6ebb81d9f7",
    "io/dropwizard/metrics/metrics-core/4.1.12.1/metrics-core-4.1.12.1.jar":
        "cec34936faa625039f4e46123eccaa10a9eb9d9a40c6075830cd81330e259cf9",
    "org/xerial/snappy/snappy-java/1.1.10.5/snappy-java-1.1.10.5.jar":
        "0f3f1857ed33116583f480b4df5c0218836c47bfbc9c6221c0d73f356decf37b",
    "commons-io/commons-io/2.17.0/commons-io-2.17.0.jar":
        "4aa4ca48f3dfd30b78220b7881d8cb93eac4093ec94361b6befa9487998a550b",
    "commons-cli/commons-cli/1.5.0/commons-cli-1.5.0.jar":
        "bc8bb01fc0fad250385706e20f927ddcff6173f6339b387dc879237752567ac6",
    "io/netty/netty-buffer/4.1.138.Final/netty-buffer-4.1.138.Final.jar":
        "5bef3ea2b9e80c5e8d03151ca1609bd75fd1e264863bf3e2f8d538392c0f2c38",
    "io/netty/netty-codec/4.1.138.Final/netty-codec-4.1.138.Final.jar":
        "21b9b7717da9ed7034c7a9ef4fcea4a08825e8f52d775da4d898364edf99327f",
    "io/netty/netty-common/4.1.138.Final/netty-common-4.1.138.Final.jar":
        "b4ebb8fa44cd5790731928a83fd0f25a530e41c407c093bef4a0196db30b693f",
    "io/netty/netty-handler/4.1.138.Final/netty-handler-4.1.138.Final.jar":
        "a79fb814e029db17da82baea25a0340172af2c59f107fd20b394c1fa28680f21",
    "io/netty/netty-resolver/4.1.138.Final/netty-resolver-4.1.138.Final.jar":
        "50c338a0e5c9997513e738f0fcb47d579a9e8852d317ba367f5d141e210187c0",
    "io/netty/netty-transport/4.1.138.Final/netty-transport-4.1.138.Final.jar":
        "6c064c1cae4d410b920abfc07959a49db1b4778a9547614373e97d31cab0cad6",
    "io/netty/netty-transport-native-unix-common/4.1.138.Final/netty-transport-native-unix-common-4.1.138.Final.jar":
        "8d1ada8f185d6f6da4cd79f9daeef39f1db49908cfec8bc2a1fb602458aa2341",
    "io/netty/netty-transport-classes-epoll/4.1.138.Final/netty-transport-classes-epoll-4.1.138.Final.jar":
        "a3caf181f3af1665a7cd8b5d409ffe425308da49bf9297482df3942411a7707c",
}  # fmt: skip


def jars() -> list[Path]:
    """Return the server's class path; download what is missing or damaged."""
    folder = cache_directory().parent / "tests" / f"zookeeper-{VERSION}"
    folder.mkdir(parents=True, exist_ok=True)
    return [_jar(path, sha256, folder) for path, sha256 in SHA256.items()]


def _jar(path: str, sha256: str, folder: Path) -> Path:
    file = folder / Path(path).name
    if file.exists() and hashlib.sha256(file.read_bytes()).hexdigest() == sha256:
        return file
    url = f"{os.environ.get('MAVEN_CENTRAL_URL', CENTRAL).rstrip('/')}/{path}"
    answer = requests.get(url, timeout=60)
    answer.raise_for_status()
    found = hashlib.sha256(answer.content).hexdigest()
    assert found == sha256, f"{url} has the SHA-256 {found}, expected {sha256}"
    partial = file.with_suffix(f".{os.getpid()}")  # tests can run in parallel
    partial.write_bytes(answer.content)
    return partial.replace(file)
