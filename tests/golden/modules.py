"""Load the modules that run on hosts, and call them in this process."""

from __future__ import annotations

import importlib
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.host_modules import request

if TYPE_CHECKING:
    from types import ModuleType

BOOT_ID = Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def call(module: ModuleType, args: dict[str, Any], *, check_mode: bool = False) -> None:
    """Run ``module`` with ``args``; it prints its result."""
    called_with = request(module.__name__, args, check_mode=check_mode)
    with pytest.raises(SystemExit):
        module.main(importlib.import_module("scaler_module").Module(called_with))
