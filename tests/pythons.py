"""The interpreter with which tests run the code for hosts: the oldest at hand, since lint cannot find everything."""

import sys

from scaler.lab import pythons

_INSTALLED = pythons.installed()
# Empty if this machine has none of the releases that older distributions ship.
OLDEST_PYTHON = next((release for release in ("3.6", "3.7", "3.8", "3.9") if release in _INSTALLED), "")
HOST_PYTHON = str(_INSTALLED.get(OLDEST_PYTHON, sys.executable))
