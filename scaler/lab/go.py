"""Find the Go toolchain for the lab's builds: the one on PATH, or a newer one that it downloads as a module."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local.process import ProcessError, run
from scaler.errors import LabError
from scaler.lab.streaming import stream

if TYPE_CHECKING:
    from collections.abc import Callable

BUILD_SECONDS = 3 * 3600
DOWNLOAD_SECONDS = 1800
# The files of a downloaded toolchain are not executable, since it is a Go module.
_PROGRAMS = ("bin/*", "pkg/tool/*/*")


class Go(NamedTuple):
    """A Go toolchain, and the directory with the modules and the compiled packages of all its builds."""

    program: str
    cache: Path

    def environment(self, *, cgo: bool = False) -> dict[str, str]:
        """Return the environment of a build. The module proxies are those of the operator's own Go settings."""
        return {
            "CGO_ENABLED": str(int(cgo)),
            "GO111MODULE": "on",
            "GOCACHE": str(self.cache / "go-build"),
            "GOMODCACHE": str(self.cache / "go-mod"),
            "GOTOOLCHAIN": "local",
            "GOWORK": "off",
            # Otherwise the module cache is read-only, and cannot be removed like any other directory.
            "GOFLAGS": "-modcacherw",
            **dict.fromkeys(("GOROOT", "GOOS", "GOARCH", "GOEXPERIMENT"), ""),
        }

    def call(self, *arguments: str, cwd: Path | None = None) -> str:
        """Run a Go command that is fast or only downloads; return its output."""
        return run([self.program, *arguments], env=self.environment(), cwd=cwd, timeout=DOWNLOAD_SECONDS).out

    def download(self, module: str, version: str) -> dict[str, str]:
        """Download a module. Return its paths as reported by Go: Dir, GoMod."""
        try:
            parsed: dict[str, str] = json.loads(self.call("mod", "download", "-json", f"{module}@{version}"))
        except ProcessError as e:
            # Go reports the error as JSON too.
            result = re.search(r'"Error": "(.*)"', e.completed.out if e.completed else "")
            # Since 1.21, Go does not even download a module that needs a newer Go.
            needed = result and re.search(r"requires go \S+ (\S+)", result[1])
            if needed and (newer := find(needed[1], self.cache)) != self:
                return newer.download(module, version)
            raise LabError(f"{module} {version} cannot be downloaded: {result[1] if result else e.message}") from e
        return parsed

    def build(self, arguments: list[str], on_line: Callable[[str], None], *, cwd: Path, cgo: bool = False) -> None:
        """Run ``go build`` with ``arguments``; ``on_line`` is called with each package as it is compiled."""
        argv = [self.program, "build", "-v", "-trimpath", "-buildvcs=false", *arguments]
        stream(argv, on_line, timeout=BUILD_SECONDS, env=self.environment(cgo=cgo), cwd=cwd)


def find(needed: str, cache: Path) -> Go:
    """Return a Go of at least version ``needed`` ("1.26.0"). Raise LabError if no Go is installed."""
    local = Go("go", cache)
    try:
        result = local.call("version")
    except ProcessError as e:
        raise LabError(
            f"there is no Go on this machine to build with, {needed} is needed",
            hint="install any version of Go (golang-go): it fetches the one that is needed",
        ) from e
    version, system = result.split()[2:4]
    if _parts(version) >= _parts(needed):
        return local
    fetched = Path(local.download("golang.org/toolchain", f"v0.0.1-go{needed}.{system.replace('/', '-')}")["Dir"])
    for pattern in _PROGRAMS:
        for program in fetched.glob(pattern):
            program.chmod(0o755)
    return Go(str(fetched / "bin" / "go"), cache)


def _parts(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]
