"""Build Kubernetes 1.20 from Debian's source package, which has upstream's full tree. Its Go module does not build."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import run
from scaler.errors import LabError
from scaler.lab.apt import RELEASE, Apt, upstream
from scaler.lab.components import KUBERNETES
from scaler.lab.streaming import count_packages, stream

if TYPE_CHECKING:
    from collections.abc import Callable

PACKAGES: tuple[str, ...] = ("golang-go", "golang-github-modern-go-reflect2-dev", "dpkg-dev")

REFLECT2 = "github.com/modern-go/reflect2"
DEBIAN_GOPATH = Path("/usr/share/gocode/src")
ROOT_PACKAGE = "k8s.io/kubernetes"
OPENAPI_PACKAGE = "pkg/generated/openapi"
OPENAPI_FILE = "zz_generated.openapi"
# The server, the clients and the aggregator read the version from three different packages.
VERSION_PACKAGES = (
    "k8s.io/component-base/version",
    "k8s.io/kubernetes/vendor/k8s.io/component-base/version",
    "k8s.io/kubernetes/vendor/k8s.io/client-go/pkg/version",
)
SECONDS = 600
BUILD_SECONDS = 3 * 3600
# An absolute path: another Go may be first on PATH, and a newer one does not build this source.
GO = Path("/usr/lib/go/bin/go")


class Workshop(NamedTuple):
    """The build cache for one source version and one Go version. A file that has its final name is complete."""

    root: Path

    @property
    def gopath(self) -> Path:
        """Return the GOPATH of the build."""
        return self.root / "gopath"

    @property
    def tree(self) -> Path:
        """Return the directory of upstream's tree. It builds only at this path in GOPATH."""
        return self.gopath / "src" / ROOT_PACKAGE

    @property
    def env(self) -> dict[str, str]:
        """Return the environment for Go: GOPATH mode, no cgo, and none of the operator's own Go settings."""
        return {
            "GO111MODULE": "off",
            "CGO_ENABLED": "0",
            "GOENV": "off",
            "GOPATH": str(self.gopath),
            "GOCACHE": str(self.root / "gocache"),
            # A generator built with -trimpath cannot find the source of the standard library by itself.
            "GOROOT": str(GO.resolve().parents[1]),
            **dict.fromkeys(("GOFLAGS", "GOOS", "GOARCH", "GOEXPERIMENT"), ""),
        }

    def build(self, arguments: list[str], on_line: Callable[[str], None]) -> None:
        """Run ``go build`` in the tree; ``on_line`` is called with each package as it is compiled."""
        argv = [str(GO), "build", "-v", "-trimpath", *arguments]
        stream(argv, on_line, timeout=BUILD_SECONDS, env=self.env, cwd=self.tree)


def check_packages() -> None:
    """Raise LabError early if a package is missing that the build needs."""
    needed = (GO, DEBIAN_GOPATH / REFLECT2 / "go_above_118.go", Path(shutil.which("dpkg-source") or "/nowhere"))
    missing = [package for package, path in zip(PACKAGES, needed, strict=True) if not path.exists()]
    if missing:
        raise LabError(
            f"the build of Kubernetes needs {', '.join(missing)}", hint=f"apt-get install {' '.join(missing)}"
        )


def unpack(apt: Apt, workshop: Workshop) -> None:
    """Download the source package (apt checks its digests) and put the tree where Go expects it."""
    if workshop.tree.exists():
        return
    archives = workshop.root / "archives"
    archives.mkdir(parents=True, exist_ok=True)
    apt.get("source", "--download-only", "--only-source", "kubernetes", cwd=archives)
    (description,) = archives.glob("*.dsc")
    workshop.tree.parent.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=workshop.root) as temporary:
        fresh = Path(temporary) / "tree"
        run(["dpkg-source", "-x", str(description), str(fresh)], timeout=SECONDS)
        if not (fresh / "cmd" / "kubelet").is_dir():
            raise LabError(
                f"{description.name} does not hold the whole of Kubernetes", hint=f"Debian {RELEASE}'s package does"
            )
        fresh.rename(workshop.tree)


def openapi_packages(tree: Path) -> list[str]:
    """Return the packages that need OpenAPI definitions, without samples and tests."""
    roots = [tree / "pkg", tree / "staging/src/k8s.io", tree / "vendor/k8s.io/kube-openapi"]
    found = {
        path.parent.relative_to(tree).as_posix()
        for root in roots
        for path in root.rglob("*.go")
        if b"+k8s:openapi-gen=" in path.read_bytes()
    }
    kept = [x for x in found if not {"_examples", "test", "sample-apiserver", "sample-controller"} & set(x.split("/"))]
    return sorted(f"{ROOT_PACKAGE}/{x.replace('staging/src/', 'vendor/', 1)}" for x in kept)


def generate_openapi(workshop: Workshop, progress: Callable[[str], None]) -> None:
    """Generate the one Go file of the API server that is missing in upstream's and in Debian's tree."""
    generated = workshop.tree / OPENAPI_PACKAGE / f"{OPENAPI_FILE}.go"
    if generated.exists():
        return
    generator = workshop.root / "openapi-gen"
    package = "./vendor/k8s.io/kube-openapi/cmd/openapi-gen"
    workshop.build(["-o", str(generator), package], lambda _: None)
    progress("kubernetes: generating the OpenAPI definitions")
    with TemporaryDirectory(dir=workshop.root) as fresh:
        argv = [
            str(generator),
            *("-i", ",".join(openapi_packages(workshop.tree))),
            *("-p", f"{ROOT_PACKAGE}/{OPENAPI_PACKAGE}"),
            *("-O", OPENAPI_FILE),
            *("-h", str(workshop.tree / "hack/boilerplate/boilerplate.generatego.txt")),
            *("-r", str(Path(fresh) / "violations")),
            *("--output-base", fresh),
        ]
        stream(argv, lambda _: None, timeout=SECONDS, env=workshop.env, cwd=workshop.tree)
        (Path(fresh) / ROOT_PACKAGE / OPENAPI_PACKAGE / generated.name).rename(generated)


def overlay(tree: Path, newer: Path) -> dict[str, dict[str, str]]:
    """Return a build overlay that replaces the vendored reflect2, which crashes with any map under Go 1.18 or later."""
    vendored = tree / "vendor" / REFLECT2
    source = {".go", ".s"}
    hidden = {str(x): "" for x in sorted(vendored.iterdir()) if x.suffix in source}
    shown = {str(vendored / x.name): str(x) for x in sorted(newer.iterdir()) if x.suffix in source}
    return {"Replace": hidden | shown}


def linker_flags(version: str) -> str:
    """Return linker flags that set the version in every package that reports it and omit the debug tables."""
    major, minor, *_ = version.removeprefix("v").split(".")
    stamps = {"gitVersion": version, "gitMajor": major, "gitMinor": minor, "gitTreeState": "clean"}
    lines = [f"-X {package}.{name}={value}" for package in VERSION_PACKAGES for name, value in stamps.items()]
    return " ".join(["-s", "-w", *lines])


def build(apt: Apt, cache: Path, into: Path, *, progress: Callable[[str], None]) -> None:
    """Build the six binaries into a directory. A second build with the same Go version uses the cache."""
    check_packages()
    debian = apt.source_version("kubernetes")
    version = upstream(debian)
    workshop = Workshop(cache / f"kubernetes-{debian}-{run([str(GO), 'version']).out.split()[2]}")
    workshop.root.mkdir(parents=True, exist_ok=True)
    progress(f"kubernetes: the source of {version}")
    unpack(apt, workshop)
    generate_openapi(workshop, progress)

    plan = workshop.root / "overlay.json"
    plan.write_text(json.dumps(overlay(workshop.tree, DEBIAN_GOPATH / REFLECT2)))
    on_line = count_packages(lambda number, line: progress(f"kubernetes: {number} packages compiled, now {line}"))
    progress(f"kubernetes: compiling {version}, several minutes where nothing is cached")
    flags = ["-overlay", str(plan), "-ldflags", linker_flags(version), "-o", f"{into}/"]
    workshop.build([*flags, *(f"./cmd/{name}" for name in KUBERNETES)], on_line)
