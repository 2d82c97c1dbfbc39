"""What the release wrote on hosts is understood, so that its hosts can be reset."""

from __future__ import annotations

import importlib
import json
from typing import TYPE_CHECKING, Any

import pytest

from tests.golden.modules import call
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path

RECEIPTS = sorted((RELEASES / "b388adc" / "hosts").glob("*.json"))


@pytest.mark.parametrize("receipt", RECEIPTS, ids=lambda path: path.stem)
def test_a_receipt_names_the_files_to_remove(
    receipt: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    module = importlib.import_module("scaler_bundle")
    monkeypatch.setattr(module, "RUNNING", tmp_path)
    # No path of this machine, whatever the module does.
    own = tmp_path / receipt.name
    own.write_text(receipt.read_text().replace('"/', f'"{tmp_path}/'))
    written = json.loads(own.read_text())
    args = {"state": "absent", "receipt": str(own), "claim": written["claim"], "operation": "test"}
    call(module, args, check_mode=True)
    answer: dict[str, Any] = json.loads(capsys.readouterr().out)
    assert (answer["changed"], answer["changed_files"]) == (True, sorted(written["files"]))
