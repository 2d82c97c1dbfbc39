"""kubectl accepts and refuses the same certificates as scaler does in tests/unit/gateways/test_trust.py."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.gateways.local.process import run
from tests.servers.certificates import CASES, Case, Presenter

if TYPE_CHECKING:
    from pathlib import Path

    from tests.servers.kubernetes import ApiServer

pytestmark = pytest.mark.cloud


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_kubectl_has_the_verdict_of_the_table(api_server: ApiServer, tmp_path: Path, case: Case) -> None:
    with Presenter(tmp_path, case.served) as server:
        argv = [str(api_server.kubectl), f"--kubeconfig={server.kubeconfig(case)}", "get", "--raw", "/version"]
        done = run(argv, timeout=60, check=False)
    refused = bool(case.fault)
    assert (done.status != 0, "x509: " in done.err, not server.requests) == (refused, refused, refused), done.err
