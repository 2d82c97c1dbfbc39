"""Build replacements for the suite's images, as the files of a registry.

They have the programs of Kubernetes' ``test/images``, but Debian's packages where the originals have Alpine's.
"""

from __future__ import annotations

import hashlib
import json
import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.files import new_directory
from scaler.clients.local.process import run
from scaler.lab import images
from scaler.lab.apt import private_apt
from scaler.lab.components.store import architecture_here
from scaler.lab.images import TarEntry
from scaler.lab.layouts import registry
from scaler.lab.leaf import SUMS
from scripts.conformance import programs

if TYPE_CHECKING:
    from collections.abc import Callable

# containerd accepts plain HTTP on loopback, so the cluster needs no setting for this registry.
REGISTRY = "127.0.0.1:5000"
REPO_LIST = "repo-list.json"
_SERVED = ("promoterE2eRegistry", "gcEtcdRegistry", "gcRegistry")
_EMPTY = (
    *("buildImageRegistry", "cloudProviderGcpRegistry", "dockerLibraryRegistry"),
    *("invalidRegistry", "privateRegistry", "sigStorageRegistry"),
)
_PACKAGES = ("bash", "bind9-dnsutils", "curl", "libc-bin", "netcat-openbsd", "nginx", "socat")
_SHELL_OPTIONS = r"STATIC|LFS|ASH_\w+|FEATURE_SH_MATH\w*|FEATURE_FANCY_ECHO|FEATURE_TEST_64"
_BUILD_SECONDS = 1800
_NGINX = b"daemon off; user nobody nogroup; events {} http { server { listen 80; root /usr/share/nginx/html; } }\n"
# The test of image volumes recognizes the mounted image by the name of its distribution.
_KITTEN_RELEASE = b'NAME="Replacement for an image of Alpine Linux"\n'


class Image(NamedTuple):
    """The files of an image, its entrypoint, and the command that a pod's arguments replace."""

    files: list[TarEntry]
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()


def ensure(built: Path, progress: Callable[[str], None]) -> Path:
    """Write the registry for the programs in ``built`` unless the cache has it, and return its directory."""
    inputs = (__file__, images.__file__, registry.__file__, built / SUMS, programs.in_store("etcd", SUMS))
    digest = hashlib.sha256(b"".join(Path(path).read_bytes() for path in inputs)).hexdigest()
    directory = built.with_name(f"registry-{digest[:12]}")
    if not directory.exists():
        progress("Building the suite's images.")
        for outdated in built.parent.glob("*registry-*"):
            shutil.rmtree(outdated)
        with new_directory(directory) as new:
            _fill(new, built)
    return directory


def _fill(directory: Path, built: Path) -> None:
    registries = dict.fromkeys(_SERVED, REGISTRY) | dict.fromkeys(_EMPTY, f"{REGISTRY}/empty")
    (directory / REPO_LIST).write_text(json.dumps(registries))
    listing = run([str(built / "e2e.test"), "--list-images"], env={"KUBE_TEST_REPO_LIST": str(directory / REPO_LIST)})
    scratch = directory / "scratch"
    by_name = _images(built, _busybox(scratch))
    for tag in listing.out.split():
        if image := by_name.get(tag.removeprefix(f"{REGISTRY}/").partition(":")[0]):
            # Tests of updates need two tags of one name to be two images; the variable gives each its own digest.
            config = {"Entrypoint": image.entrypoint, "Cmd": image.command, "Env": [images.PATH, f"IMAGE={tag}"]}
            (scratch / "image.tar").write_bytes(
                images.configured_archive(tag, image.files, config, architecture_here())
            )
            registry.push(directory, scratch / "image.tar")
    shutil.rmtree(scratch)


def _images(built: Path, busybox: list[TarEntry]) -> dict[str, Image]:
    source = programs.source() / "test" / "images"
    agnhost = _file(built / "agnhost")
    # Three images share this layer, so that a node unpacks it once.
    debian = [*_debian(busybox), agnhost, TarEntry("agnhost-2", target="agnhost"), TarEntry("uploads")]
    debian += map(_file, source.glob("agnhost/porter/localhost.*"))
    kitten = [*images.tree(source / "kitten/html"), TarEntry("etc/os-release", 0o644, _KITTEN_RELEASE)]
    nautilus = [*busybox, agnhost, *images.tree(source / "nautilus/html")]
    etcd = TarEntry("usr/local/bin/etcd", data=programs.in_store("etcd", "etcd").read_bytes())
    setuid = TarEntry("bin/nnp", 0o6755, (built / "nonewprivs").read_bytes())
    return {
        "agnhost": Image(debian, ("/agnhost",), ("pause",)),
        "busybox": Image(busybox, command=("sh",)),
        "etcd": Image([*busybox, etcd]),
        "glibc-dns-testing": Image(debian, command=("bash",)),
        "kitten": Image(kitten),
        "nautilus": Image(nautilus, ("/agnhost",), ("test-webserver",)),
        "nginx": Image(debian, command=("nginx",)),
        "nonewprivs": Image([*busybox, setuid], command=("nnp",)),
        "pause": Image([_file(built / "pause")], ("/pause",)),
        "sample-apiserver": Image([*busybox, _file(built / "sample-apiserver")], ("/sample-apiserver",)),
    }


def _file(path: Path) -> TarEntry:
    return TarEntry(path.name, data=path.read_bytes())


def _busybox(scratch: Path) -> list[TarEntry]:
    with private_apt(programs.build_cache()) as apt:
        apt.unpack("busybox-static", scratch)
        apt.get("source", "--download-only", "busybox", cwd=scratch)
    program = scratch / "bin" / "busybox"
    applets = [name for name in run([str(program), "--list"]).out.split() if name != "sh"]
    return [*images.busybox_layer(program.read_bytes(), applets), TarEntry("bin/sh", data=_build_shell(scratch))]


def _build_shell(scratch: Path) -> bytes:
    """Compile busybox's shell without Debian's patches.

    Debian's build drops variables with names like "data-1", which four tests expect from ``sh -c env``. Another shell
    would not do, since one test compares the text of an error.
    """
    (archive,) = scratch.glob("busybox_*.orig.tar.bz2")
    run(["tar", "--extract", "--strip-components=1", f"--file={archive}"], cwd=scratch)
    # The variables of `make conformance` are not meant for this Makefile.
    make = ["env", "--unset=MAKEFLAGS", "make", f"--directory={scratch}"]
    run([*make, "allnoconfig"], timeout=_BUILD_SECONDS)
    config = scratch / ".config"
    config.write_text(re.sub(rf"# (CONFIG_({_SHELL_OPTIONS})) is not set", r"\1=y", config.read_text()))
    run([*make, "--jobs=2", "busybox"], timeout=_BUILD_SECONDS)
    return (scratch / "busybox").read_bytes()


def _debian(busybox: list[TarEntry]) -> list[TarEntry]:
    """Return a small Debian, with busybox for the programs that it lacks."""
    applets = [entry._replace(name=f"usr/{entry.name}") for entry in busybox if entry.name.startswith("bin/")]
    overrides = [
        TarEntry("etc/group", 0o644, images.ETC["etc/group"]),
        TarEntry("etc/passwd", 0o644, images.ETC["etc/passwd"]),
        TarEntry("etc/nginx/nginx.conf", 0o644, _NGINX),
        TarEntry("run"),
        TarEntry("tmp", 0o1777),
        TarEntry("usr/bin/nc", target="nc.openbsd"),
        # The suite's scripts are written for Alpine's shell, which understands more than dash.
        TarEntry("usr/bin/sh", target="bash"),
    ]
    entries = [*applets, *images.tools(programs.build_cache(), *_PACKAGES), *overrides]
    return list({entry.name: entry for entry in entries}.values())
