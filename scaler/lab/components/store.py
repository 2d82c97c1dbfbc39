"""Fill the lab's store: each component comes from the first source that has it."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from filelock import FileLock

from scaler.clients.local import releases
from scaler.clients.local.process import ProcessError, run
from scaler.errors import IntegrityError, LabError, ScalerError
from scaler.lab import images
from scaler.lab.apt import private_apt
from scaler.lab.components import COMPONENTS, LabComponent, conda, debian, go_modules
from scaler.lab.leaf import is_complete, publish
from scaler.lab.networks import calico, cilium, flannel

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

ARCHITECTURES = ("amd64", "arm64")
IMAGES = ("busybox.tar", "pause.tar")
COREDNS = "coredns.tar"
# Functions that build images from a network's programs.
_PACKS = {"calico": calico.pack, "cilium": cilium.pack, "flannel": flannel.pack}
IMAGES_VERSION = "v2"  # increase it with every change of the images' content


def architecture_here() -> str:
    """Return this machine's architecture, with the name that Debian, Go and Kubernetes share."""
    try:
        found = run(["dpkg", "--print-architecture"]).out.strip()
    except ProcessError as e:
        raise LabError(
            "this machine has no dpkg: the lab's hosts are made of Debian's packages", hint="use Debian or Ubuntu"
        ) from e
    if found not in ARCHITECTURES:
        raise LabError(f"the lab supports {' and '.join(ARCHITECTURES)}, this machine is {found}")
    return found


def fill(store: Path, versions: Mapping[str, str], *, progress: Callable[[str], None]) -> None:
    """Add the missing components of ``versions`` to the store. The build cache is next to the store."""
    architecture = architecture_here()
    wanted = [component for component in COMPONENTS if component.name in versions]

    def missing() -> list[LabComponent]:
        return [each for each in wanted if not _is_there(store, each, versions[each.name], architecture)]

    if not missing() and is_complete(_leaf(store, "images", IMAGES_VERSION, architecture), IMAGES):
        return
    cache = store.absolute().parent / "build"  # Go needs absolute paths
    cache.mkdir(parents=True, exist_ok=True)
    with FileLock(cache / "lock"):  # another run may be filling the store
        if not is_complete(_leaf(store, "images", IMAGES_VERSION, architecture), IMAGES):
            _fill_images(store, cache, architecture, progress)
        for component in missing():
            version = versions[component.name]
            with publish(_leaf(store, component.name, f"v{version}", architecture)) as leaf:
                _fill(component, version, architecture, cache, leaf, progress)
                if component.name == "coredns":
                    images.write_coredns(leaf / COREDNS, program=leaf / "coredns", architecture=architecture)
                elif component.name in _PACKS:
                    progress(f"{component.name} {version}: writing its images")
                    source = Path(go_modules.source_of(component.modules(version)[0], version, cache)["Dir"])
                    _PACKS[component.name](leaf, source, cache, architecture)


def needs_no_build(store: Path, name: str, version: str) -> bool:
    """Return whether the store has a component, or its release can be downloaded."""
    architecture = architecture_here()
    (component,) = (each for each in COMPONENTS if each.name == name)
    if _is_there(store, component, version, architecture):
        return True
    release = releases.RELEASES[name]
    try:
        releases.fetch_digest(release.url(version, architecture, component.files(version)[0]), release)
    except ScalerError:
        return False
    return True


def _leaf(store: Path, name: str, version: str, architecture: str) -> Path:
    return store / name / version / f"linux-{architecture}"


def _is_there(store: Path, component: LabComponent, version: str, architecture: str) -> bool:
    return is_complete(_leaf(store, component.name, f"v{version}", architecture), component.files(version))


def _order_of_sources(name: str, version: str) -> list[str]:
    """Return the sources to try for a component. A build that is known to exist comes before compiling."""
    of_conda = ["conda-forge"] if (name, version) in conda.BUILDS else []
    if (name, version) in debian.BUILDS:
        return ["its releases", *of_conda, "Debian", "its Go modules"]
    return ["its releases", *of_conda, "its Go modules", "Debian"]


def _fill(
    component: LabComponent, version: str, architecture: str, cache: Path, into: Path, progress: Callable[[str], None]
) -> None:
    """Try all sources in order. Raise LabError with the reason of each if none has the component."""
    sources: dict[str, Callable[[], None]] = {
        "its releases": partial(
            releases.fetch, component.name, version, architecture, component.files(version), into, progress=progress
        ),
        "conda-forge": partial(conda.take, component, version, cache, into, progress=progress),
        "its Go modules": partial(go_modules.build, component, version, cache, into, progress=progress),
        "Debian": partial(debian.take, component, version, cache, into, progress=progress),
    }
    reasons = []
    for source in _order_of_sources(component.name, version):
        try:
            sources[source]()
        except IntegrityError:
            raise
        except ScalerError as e:
            reasons.append(f"{source}: {e.message}")
            if source != "its releases" or not releases.offline():
                progress(f"{component.name} {version} is not available from {source}: {e.message.splitlines()[0]}")
        else:
            return
    raise LabError(
        f"{component.name} {version} is not available from any source:\n" + "\n".join(reasons),
        hint="fix one of the causes and run the command again; finished components are kept",
    )


def _fill_images(store: Path, cache: Path, architecture: str, progress: Callable[[str], None]) -> None:
    progress("images: busybox and pause")
    with (
        private_apt(cache) as apt,
        TemporaryDirectory(dir=cache) as temporary,
        publish(_leaf(store, "images", IMAGES_VERSION, architecture)) as leaf,
    ):
        apt.unpack("busybox-static", Path(temporary) / "busybox")
        busybox = Path(temporary) / "busybox" / "bin" / "busybox"
        images.write_busybox(leaf / "busybox.tar", busybox=busybox, architecture=architecture)
        images.write_pause(leaf / "pause.tar", cache=cache, architecture=architecture)
