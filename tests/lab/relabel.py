"""A program for hosts that lets a component report another version."""

from scaler.model.versions import parts, release

# Arguments: a component, its version, and another one of the same length that it is to report.
RELABEL = """
import os, subprocess, sys
name, old, new = sys.argv[1:]
path = "/usr/local/bin/" + name
with open(path, "rb") as binary, open(path + ".new", "wb") as copy:
    copy.write(binary.read().replace(b"v" + old.encode(), b"v" + new.encode()))
os.chmod(path + ".new", 0o755)
os.replace(path + ".new", path)
subprocess.check_call(["systemctl", "restart", name])
"""


def older_patch(version: str) -> str:
    """Return the previous patch, with as many digits."""
    digits = len(version.rpartition(".")[2])
    return f"{release(version)}.{parts(version)[2] - 1:0{digits}}"
