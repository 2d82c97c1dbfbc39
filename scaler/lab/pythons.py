"""Find other releases of Python on this machine, for lab hosts that stand in for older distributions."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError, LabError
from scaler.lab.host_options import values_by_host

if TYPE_CHECKING:
    from collections.abc import Sequence

# Each of these has a directory for every installation, which works without the rest of this machine.
_MANAGERS = (
    ("PYENV_ROOT", "~/.pyenv", "versions"),
    ("MAMBA_ROOT_PREFIX", "~/micromamba", "envs"),
    ("CONDA_ROOT", "~/.conda", "envs"),
    ("UV_PYTHON_INSTALL_DIR", "~/.local/share/uv/python", ""),
)
_PROGRAM = re.compile(r"python(3\.\d+)")


def installed() -> dict[str, Path]:
    """Return the interpreter of each release of Python 3 that pyenv, conda or uv has installed, the oldest first."""
    found = {}
    for variable, default, below in _MANAGERS:
        directory = Path(os.environ.get(variable) or default, below).expanduser()
        # A variable that was inherited from another user may name a directory that this one cannot read.
        if not os.access(directory, os.R_OK | os.X_OK):
            continue
        for path in sorted(directory.glob("*/bin/python3.*")):
            # A virtual environment has only links.
            if (name := _PROGRAM.fullmatch(path.name)) and not path.is_symlink():
                found[name[1]] = path.resolve()
    return dict(sorted(found.items(), key=lambda item: int(item[0].partition(".")[2])))


def requested(words: Sequence[str], hosts: Sequence[str]) -> dict[str, Path]:
    """Return the interpreter for each of ``hosts`` that ``words`` name: RELEASE for all of them, or HOST=RELEASE."""
    return values_by_host("--python", words, hosts, _find_interpreter)


def _find_interpreter(release: str) -> Path:
    if not re.fullmatch(r"3\.\d+", release):
        raise InputError("not a release of Python 3", hint="like --python 3.6 or --python n1=3.9")
    pythons = installed()
    if release not in pythons:
        raise LabError(
            f"Python {release} is not installed on this machine (found: {', '.join(pythons) or 'none'})",
            hint=f"run `pyenv install {release}` or `micromamba create -n python{release} python={release}`",
        )
    return pythons[release]
