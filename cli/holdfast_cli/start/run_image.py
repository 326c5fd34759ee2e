"""Turns the options of `holdfast run --image` into a svc.yml."""

import errno
import os
import re
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import CPUS, MEGABYTES

if TYPE_CHECKING:
    from holdfast.service.model import ServiceSpec

_PORT = re.compile(r"(?:([0-9]{1,5}):)?([1-9][0-9]{0,4})(?:/(tcp|udp))?")
_SIZE = Amount(MEGABYTES, least=1)


def _option(names: str, metavar: str, text: str, **more: Any) -> click.Option:
    return click.Option(names.split(), metavar=metavar, help=text, **more)


_OPTIONS = (
    _option("--image", "IMAGE", "Start this Docker image. The options below need it."),
    _option("--name", "NAME", "The name of the service. Default: that of the image."),
    _option("-v --volume", "PATH:SIZE", "Keep the data at PATH; repeatable.", multiple=True),
    _option("--scratch", "PATH", "A VOLUME whose files may be lost; repeatable.", multiple=True),
    _option(
        "-p --port",
        "[HOST_PORT:]PORT[/udp]",
        "A port of the server; repeatable. It is ready when its first TCP port is open.",
        multiple=True,
    ),
    _option("-e --env", "KEY[=VALUE]", "Set or pass on a variable; repeatable.", multiple=True),
    _option("--cpus", "CPUS", "The CPUs to reserve. Default: 0.5.", type=Amount(CPUS)),
    _option("-m --memory", "SIZE", "The memory to reserve. Default: 512MB.", type=_SIZE),
    _option("-u --user", "USER", "Replace the image's USER."),
    _option("--hostname", "NAME", "The host name. Default: the instance's. '' is the agent's."),
    _option("--entrypoint", "PROGRAM", "Replace the image's ENTRYPOINT."),
    _option("--write", "FILE", "Save the svc.yml here.", type=click.Path(path_type=Path)),
    click.Option(["--dry-run"], is_flag=True, help="Print the svc.yml, and start nothing."),
)


class WithImage(click.Command):
    """A command with the options for an image. It gets the words after `--` as `args`."""

    def __init__(self, *arguments: Any, **keys: Any) -> None:
        super().__init__(*arguments, **keys)
        self.params += _OPTIONS

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        has_image = any(word.partition("=")[0] == "--image" for word in args)
        end = args.index("--") if has_image and "--" in args else len(args)
        rest = super().parse_args(ctx, args[:end])
        ctx.params["args"] = args[end + 1 :]
        return rest


@dataclass(frozen=True, slots=True)
class ImageOptions:
    """The values of those options."""

    image: str
    name: str | None
    volume: Sequence[str]
    scratch: Sequence[str]
    port: Sequence[str]
    env: Sequence[str]
    cpus: float | None
    memory: int | None
    user: str | None
    hostname: str | None
    entrypoint: str | None
    write: Path | None
    dry_run: bool
    args: Sequence[str]


def svc_yml_of(given: ImageOptions) -> tuple[str, dict[str, str]]:
    """Return the text, and the values of its settings. Passwords are only among these values."""
    from holdfast.service.hostnames import usual_hostname
    from holdfast.service.image_name import NOT_AN_IMAGE, parse_image
    from holdfast.service.redact import shown_pairs
    from holdfast.service.settings.model import Setting
    from holdfast.service.short_form import RESOURCES
    from holdfast.service.usual_settings import text_setting, with_usual_settings
    from holdfast.service.writer import Raw, svc_yml_text

    if (image := parse_image(given.image)) is None:  # not repeated: it may have a password
        raise click.UsageError(f"--image: {NOT_AN_IMAGE}")
    name = _last_part(image.repository) if given.name is None else given.name
    env: dict[str, Any] = dict(map(_variable, given.env))
    passwords: dict[str, str] = {}
    for number, (key, shown) in enumerate(shown_pairs(env).items()):
        if env[key] != shown and Setting(key).is_set_by(env[key]):
            setting = key if key.isascii() and key.isidentifier() else f"SECRET_{number}"
            passwords[setting], env[key] = env[key], text_setting(setting)
    volumes = {str(number): _volume(text) for number, text in enumerate(given.volume, 1)}
    ports = {f"port{number}": _port(text) for number, text in enumerate(given.port)}
    needs_bridge = any(port["container-port"] for port in ports.values())
    hostname = usual_hostname(_last_part(name)) if given.hostname is None else given.hostname
    pod = {
        "image": given.image,
        "hostname": hostname or None,
        "entrypoint": Raw("[]")
        if given.entrypoint == ""
        else given.entrypoint and [given.entrypoint],
        "args": given.args,
        "user": given.user,
        "cpus": Raw("{{NODE_CPUS}}"),
        "memory": Raw("{{NODE_MEM}}"),
        "env": env,
        **({"volume": volumes["1"]} if len(volumes) == 1 else {"volumes": volumes}),
        "scratch": given.scratch,
        "networks": {"mesos-bridge": Raw("{}")} if needs_bridge else None,
        "ports": ports,
        "readiness-check": {"tcp": next((n for n in ports if not ports[n]["protocol"]), None)},
    }
    settings = {
        "NODE_CPUS": {
            "type": "cpus",
            "default": Raw(RESOURCES["cpus"]) if given.cpus is None else given.cpus,
        },
        "NODE_MEM": {"type": "size", "default": given.memory or Raw(RESOURCES["memory"])},
        **{setting: {"required": True} for setting in passwords},
    }
    pods = {_last_part(name): pod}
    service = with_usual_settings({"settings": settings, "name": name, "pods": pods})
    # An empty value means the default. So no variable of this shell overrides an option.
    return svc_yml_text(service), dict.fromkeys(service["settings"], "") | passwords


def used_ports(service: ServiceSpec, hosts: Sequence[str]) -> list[str]:
    """Return an error for each TCP port of the service at which a program listens already.

    `hosts` are the agents of a playground. That program would answer the readiness check.
    """
    ports = (port for pod in service.pods for t in pod.tasks for port in pod.resources(t).ports)
    return [
        f"Port {port.port} is in use on this machine, whose network all services of the playground"
        " share. Let the server listen at another port, and give that with --port."
        for port in ports
        if "tcp" in port.protocols and any(_is_used(host, port.port) for host in hosts)
    ]


def _is_used(host: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, port))
        except OSError as error:  # only root may try a low port
            return error.errno == errno.EADDRINUSE
    return False


def _last_part(name: str) -> str:
    return "-".join(re.findall(r"[A-Za-z0-9]+", name.rpartition("/")[2]))


def _variable(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not equals and key not in os.environ:  # not repeated: it may be a password
        raise click.UsageError("--env: expected KEY=VALUE, or the name of an exported variable")
    return key, value if equals else os.environ[key]


def _volume(text: str) -> dict[str, Any]:
    path, _, size = text.partition(":")
    if size.startswith("/"):
        raise click.UsageError(
            f"--volume {text}: Holdfast creates the volume itself, so give its path and size, such"
            f" as {size.partition(':')[0]}:10GB. For a folder of the agent, use `host-volumes` in a"
            " svc.yml; --dry-run prints one to begin with."
        )
    if not (path.startswith("/") and re.fullmatch(r"[1-9][0-9]*", MEGABYTES.bare(size))):
        raise click.UsageError(f"--volume {text}: expected PATH:SIZE, such as /var/lib/db:10GB")
    return {"path": path, "size": size}


def _port(text: str) -> dict[str, Any]:
    if (found := _PORT.fullmatch(text)) is None:
        raise click.UsageError(f"--port {text}: expected [HOST_PORT:]PORT[/udp], such as 5432")
    outside, inside = int(found[1] or found[2]), int(found[2])
    return {
        "port": outside,
        "container-port": inside if inside != outside else None,
        "protocol": "udp" if found[3] == "udp" else None,
        "advertise": True,
    }
