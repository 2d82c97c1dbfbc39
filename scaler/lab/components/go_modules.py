"""Build a component's programs from its published Go module, with the dependency versions of upstream's release."""

from __future__ import annotations

import json
import re
import shutil
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab import go
from scaler.lab.images import PARTS
from scaler.lab.streaming import count_packages

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from scaler.lab.components import LabComponent, Module

_MODULE = "scaler.local/lab"


def build(component: LabComponent, version: str, cache: Path, into: Path, *, progress: Callable[[str], None]) -> None:
    """Build the component's programs of ``version`` ("1.37.3") into a directory."""
    modules = component.modules(version)
    if not modules:
        raise LabError(f"the lab does not know the module of {component.name} {version}")
    for module in modules:
        _build(module, version, cache, into, progress)


def source_of(module: Module, version: str, cache: Path) -> dict[str, str]:
    """Download a component's module. Return its Version, Dir and GoMod, as reported by Go."""
    return go.find("1.0", cache).download(module.path, f"v{module.version or version}")


@contextmanager
def workspace(module: Module, version: str, cache: Path) -> Iterator[tuple[go.Go, Path]]:
    """Yield a toolchain, and a temporary directory in which it can build the packages of ``module``."""
    source = source_of(module, version, cache)
    needed = re.search(r"^go (\S+)", Path(source["GoMod"]).read_text(encoding="utf-8"), re.MULTILINE)
    tool = go.find(needed[1] if needed else "1.0", cache)
    with TemporaryDirectory(dir=cache) as temporary:
        where = Path(temporary)
        _require(module, version, source, tool, where)
        yield tool, where


def build_flags(module: Module, version: str) -> list[str]:
    """Return the flags for a build in the module's workspace."""
    return ["-mod=mod", "-tags", module.tags, "-ldflags", linker_flags(module, version)]


def _build(module: Module, version: str, cache: Path, into: Path, progress: Callable[[str], None]) -> None:
    with workspace(module, version, cache) as (tool, where):
        if module.main:
            shutil.copyfile(PARTS / module.main, where / "main.go")
        packages = ["."] if module.main else [f"{module.path}/{each}".rstrip("/") for each in module.programs.values()]
        total = len(tool.call("list", "-mod=mod", "-deps", *packages, cwd=where).splitlines())
        on_line = count_packages(lambda number, _: progress(f"{module.path}: {number} of {total} packages compiled"))
        progress(f"{module.path}: compiling {version}")
        flags = build_flags(module, version)
        # If there are several packages, Go itself names each program after its package.
        out = f"{into}/" if len(packages) > 1 else str(into / next(iter(module.programs)))
        tool.build([*flags, "-o", out, *packages], on_line, cwd=where, cgo=module.cgo)


def _require(module: Module, version: str, source: Mapping[str, str], tool: go.Go, where: Path) -> None:
    """Write a Go module that requires this one, and all its dependencies in the same versions.

    ``go install`` refuses a module whose ``replace`` directives name local directories. The modules in these
    directories are also published.
    """
    shutil.copyfile(source["GoMod"], where / "go.mod")
    shutil.copyfile(Path(source["Dir"]) / "go.sum", where / "go.sum")
    (where / "go.mod").chmod(0o644)
    (where / "go.sum").chmod(0o644)
    parsed = json.loads(tool.call("mod", "edit", "-json", cwd=where))
    local = [each["Old"]["Path"] for each in parsed.get("Replace") or () if "Version" not in each["New"]]
    edits = [f"-module={_MODULE}", f"-require={module.path}@{source['Version']}"]
    for path in local:
        if path in module.folders:
            edits.append(f"-replace={path}={_published(path, module.folders[path], where)}")
            continue
        # Kubernetes 1.N.P requires its own libraries as v0.0.0; they are published as v0.N.P.
        library = f"{path}@v0.{version.partition('.')[2]}"
        edits.append(f"-replace={path}={library}" if path.startswith("k8s.io/") else f"-dropreplace={path}")
    if module.unpublished:
        edits.append(f"-replace={module.path}={_without(module.unpublished, Path(source['Dir']), where)}")
    tool.call("mod", "edit", *edits, cwd=where)


def _published(path: str, version: str, where: Path) -> str:
    """Return the replacement for a local directory in go.mod: the published module, or an empty one."""
    if version:
        return f"{path}@v{version}"
    empty = where / path.replace("/", "_")
    empty.mkdir()
    (empty / "go.mod").write_text(f"module {path}\n")
    return f"./{empty.name}"


def _without(packages: Sequence[str], source: Path, where: Path) -> str:
    """Copy a module with some of its packages emptied; return the path of the copy."""
    copy = where / "source"
    shutil.copytree(source, copy)
    for package in packages:
        shutil.rmtree(copy / package)
        (copy / package).mkdir()
        (copy / package / "empty.go").write_text(f"package {Path(package).name}\n")
    return f"./{copy.name}"


def linker_flags(module: Module, version: str) -> str:
    """Return linker flags that set the version variables and omit the debug tables."""
    major, minor, *_ = version.split(".")
    words = {"V": f"v{version}", "VERSION": version, "MAJOR": major, "MINOR": minor}
    stamps = [f"-X {variable}={words.get(value, value)}" for variable, value in module.stamps.items()]
    static = ["-linkmode external -extldflags -static"] if module.cgo else []
    return " ".join(["-s -w", *static, *stamps])
