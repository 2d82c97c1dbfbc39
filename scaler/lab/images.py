"""Write the lab's container images without a container engine, as reproducible docker-archive files."""

from __future__ import annotations

import hashlib
import io
import json
import stat
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import run
from scaler.lab import go
from scaler.lab.apt import RELEASE
from scaler.lab.base import bootstrap

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

BUSYBOX_TAG = "scaler.local/lab/busybox:1"
PAUSE_TAG = "scaler.local/lab/pause:1"
COREDNS_TAG = "scaler.local/lab/coredns:1"
PATH = "PATH=/bin:/sbin"
# Programs that network daemons call, and a shell for their scripts.
_TOOLS = (
    *("dash", "coreutils", "debianutils", "grep", "sed", "runit", "procps", "kmod"),
    *("iptables", "nftables", "ipset", "iproute2", "conntrack", "bird"),
)
# Links that the packages' own scripts would create, and those that Calico's probes need.
_LINKS = {"usr/bin/which": "which.debianutils", "usr/bin/birdcl": "../sbin/birdc"} | {
    f"usr/sbin/{family}{verb}": "xtables-nft-multi"
    for family in ("iptables", "ip6tables")
    for verb in ("", "-save", "-restore")
}
PARTS = Path(__file__).parent / "image_parts"
SCRIPTS = ("answer", "get", "serve")

DIRECTORIES = ("bin", "dev", "etc", "home", "proc", "root", "run", "sys", "var")
ETC = {
    "etc/group": b"root:x:0:\nnogroup:x:65534:\n",
    "etc/passwd": b"root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n",
}


class TarEntry(NamedTuple):
    """One member of an image's layer: a file, a symlink (``target``) or, with neither, a directory."""

    name: str
    mode: int = 0o755
    data: bytes | None = None
    target: str = ""


def build_tar(entries: Sequence[TarEntry]) -> bytes:
    """Return a tar archive of the entries.

    They are sorted, owned by root and dated 1970, so that equal entries give equal bytes.
    """
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for entry in sorted(entries):
            info = tarfile.TarInfo(entry.name)
            info.mode = entry.mode
            if entry.target:
                info.type, info.linkname, info.mode = tarfile.SYMTYPE, entry.target, 0o777
            elif entry.data is None:
                info.type = tarfile.DIRTYPE
            else:
                info.size = len(entry.data)
            tar.addfile(info, io.BytesIO(entry.data or b""))
    return buffer.getvalue()


def docker_archive(
    tag: str,
    layer: Sequence[TarEntry],
    command: Sequence[str],
    architecture: str,
    *,
    entrypoint: bool = False,
    environment: Sequence[str] = (),
) -> bytes:
    """Return an image with one layer in the format of ``docker save``, for ``ctr images import``.

    A pod's own arguments replace the command. With ``entrypoint`` they are appended to it.
    """
    runtime_config = {"Entrypoint" if entrypoint else "Cmd": list(command), "Env": [PATH, *environment]}
    return configured_archive(tag, layer, runtime_config, architecture)


def configured_archive(
    tag: str, layer: Sequence[TarEntry], runtime_config: Mapping[str, object], architecture: str
) -> bytes:
    """Return an image like ``docker_archive``, with any settings of the image specification, like Cmd and Env."""
    rootfs = build_tar(layer)
    layer_digest = hashlib.sha256(rootfs).hexdigest()
    config = json.dumps(
        {
            "architecture": architecture,
            "config": runtime_config,
            "created": "1970-01-01T00:00:00Z",
            "history": [{"created": "1970-01-01T00:00:00Z", "created_by": "scaler lab"}],
            "os": "linux",
            "rootfs": {"diff_ids": [f"sha256:{layer_digest}"], "type": "layers"},
        },
        sort_keys=True,
    ).encode()
    config_name = f"{hashlib.sha256(config).hexdigest()}.json"
    layer_name = f"{layer_digest}/layer.tar"
    manifest = json.dumps([{"Config": config_name, "Layers": [layer_name], "RepoTags": [tag]}], sort_keys=True)
    return build_tar(
        [
            TarEntry(config_name, 0o644, config),
            TarEntry(layer_digest),
            TarEntry(layer_name, 0o644, rootfs),
            TarEntry("manifest.json", 0o644, manifest.encode()),
        ]
    )


def busybox_layer(busybox: bytes, applets: Sequence[str]) -> list[TarEntry]:
    """Return busybox, its applets as symlinks, and the lab's scripts: get, serve and answer."""
    links = [TarEntry(f"bin/{name}", target="busybox") for name in applets if name not in {"busybox", *SCRIPTS}]
    return [
        *(TarEntry(name) for name in DIRECTORIES),
        *(TarEntry(name, 0o644, data) for name, data in ETC.items()),
        TarEntry("tmp", 0o1777),
        TarEntry("bin/busybox", data=busybox),
        *links,
        *(TarEntry(f"bin/{name}", data=(PARTS / f"{name}.sh").read_bytes()) for name in SCRIPTS),
    ]


def write_busybox(path: Path, *, busybox: Path, architecture: str) -> None:
    """Write the busybox image from a static busybox binary, which lists its applets itself."""
    applets = run([str(busybox), "--list"]).out.split()
    layer = busybox_layer(busybox.read_bytes(), applets)
    path.write_bytes(docker_archive(BUSYBOX_TAG, layer, ["/bin/sh"], architecture))


def write_pause(path: Path, *, cache: Path, architecture: str) -> None:
    """Write the pause image with a small static program, which any version of Go can build."""
    with TemporaryDirectory(dir=cache) as scratch:
        program = Path(scratch) / "pause"
        flags = ["-ldflags", "-s -w -buildid=", "-o", str(program), "pause.go"]
        go.find("1.0", cache).build(flags, lambda _: None, cwd=PARTS)
        layer = [TarEntry("pause", data=program.read_bytes())]
    path.write_bytes(docker_archive(PAUSE_TAG, layer, ["/pause"], architecture))


def write_coredns(path: Path, *, program: Path, architecture: str) -> None:
    """Write an image that contains only CoreDNS."""
    layer = [TarEntry("coredns", data=program.read_bytes())]
    path.write_bytes(docker_archive(COREDNS_TAG, layer, ["/coredns"], architecture, entrypoint=True))


def tools(cache: Path, *packages: str) -> list[TarEntry]:
    """Return the files of a small Debian with the programs that network daemons call, and with ``packages``."""
    with TemporaryDirectory(dir=cache) as temporary:
        root = Path(temporary) / "rootfs"
        hooks = ("--variant=extract", "--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr")
        bootstrap(root, RELEASE, (*_TOOLS, *packages), *hooks)
        found = tree(root)
    return [*(each for each in found if each.name not in _LINKS), *(TarEntry(n, target=t) for n, t in _LINKS.items())]


def tree(root: Path) -> list[TarEntry]:
    """Return the files, links and directories below ``root``."""
    found = []
    for path in root.rglob("*"):
        name, mode = str(path.relative_to(root)), path.lstat().st_mode
        if stat.S_ISLNK(mode):
            found.append(TarEntry(name, target=str(path.readlink())))
        elif stat.S_ISDIR(mode):
            found.append(TarEntry(name, stat.S_IMODE(mode)))
        elif stat.S_ISREG(mode):
            found.append(TarEntry(name, stat.S_IMODE(mode), path.read_bytes()))
    return found
