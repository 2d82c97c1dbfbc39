"""Build the suite and the programs of its images from the Go module of Kubernetes."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from filelock import FileLock

from scaler.clients.local.places import cache_dir
from scaler.clients.local.process import run
from scaler.lab import go
from scaler.lab.components import COMPONENTS, go_modules, store, versions
from scaler.lab.leaf import is_complete, publish
from scaler.lab.streaming import stream

if TYPE_CHECKING:
    from collections.abc import Callable

VERSIONS = versions.choose({})
KUBERNETES = VERSIONS["kubernetes"]
(_MODULE,) = next(component for component in COMPONENTS if component.name == "kubernetes").modules(KUBERNETES)
_PACKAGES = (
    "github.com/onsi/ginkgo/v2/ginkgo",
    "k8s.io/kubernetes/test/images/agnhost",
    "k8s.io/kubernetes/test/images/nonewprivs",
    "k8s.io/sample-apiserver",
)


def build_cache() -> Path:
    """Return the lab's build cache, which has most packages of the suite once it has built Kubernetes."""
    return cache_dir().absolute() / "build"


def source() -> Path:
    """Return the directory with the source of Kubernetes, which is downloaded once."""
    return Path(go_modules.source_of(_MODULE, KUBERNETES, build_cache())["Dir"])


def in_store(component: str, program: str) -> Path:
    """Return the path of a program that the lab's cluster uses too."""
    return (
        cache_dir() / "store" / component / f"v{VERSIONS[component]}" / f"linux-{store.architecture_here()}" / program
    )


def ensure(progress: Callable[[str], None]) -> Path:
    """Build the programs unless the cache has them, and return their directory."""
    store.fill(cache_dir() / "store", VERSIONS, progress=progress)
    directory = cache_dir().absolute() / "conformance" / f"v{KUBERNETES}" / "programs"
    if not is_complete(directory, [Path(package).name for package in _PACKAGES]):
        progress(f"Compiling the suite of Kubernetes {KUBERNETES}. This can take half an hour.")
        with FileLock(build_cache() / "lock"), publish(directory) as new:
            _build(new)
    return directory


def _build(into: Path) -> None:
    run(["gcc", "-Os", "-static", "-o", str(into / "pause"), str(source() / "build/pause/linux/pause.c")])
    # The flags also set the version, from which the suite derives that of the Pod Security Standards.
    flags = ["-trimpath", "-buildvcs=false", *go_modules.build_flags(_MODULE, KUBERNETES), "-o", f"{into}/"]
    commands = (["test", "-c", "-vet=off", *flags, "k8s.io/kubernetes/test/e2e"], ["build", *flags, *_PACKAGES])
    with go_modules.workspace(_MODULE, KUBERNETES, build_cache()) as (tool, where):
        for command in commands:
            stream(
                [tool.program, *command], lambda _: None, timeout=go.BUILD_SECONDS, env=tool.environment(), cwd=where
            )
