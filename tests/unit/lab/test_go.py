from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab import go

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system


# As the Go of Debian 13 answers.
OLD = r"""#!/bin/sh
case "$*" in
version) echo go version go1.24.4 linux/amd64 ;;
*toolchain@v0.0.1-go1.26.0.linux-amd64) echo '{"Dir": "'"$NEW"'"}' ;;
*) printf %s '{"Error": "etcd@v3 requires go \u003e= 1.26.0 (running go 1.24.4; GOTOOLCHAIN=local)"}'; exit 1 ;;
esac
"""


def test_a_module_that_needs_a_newer_go_is_downloaded_with_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "go").write_text(f"#!/bin/sh\necho '{json.dumps({'Dir': '/etcd'})}'\n")
    (tmp_path / "go").write_text(OLD)
    (tmp_path / "go").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("NEW", str(tmp_path))
    assert go.find("1.0", tmp_path).download("etcd", "v3") == {"Dir": "/etcd"}
