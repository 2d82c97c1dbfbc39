from __future__ import annotations

import pytest

from scaler.model.logs import cause

START = "Started kubelet.service - Kubernetes kubelet.\nI0101 flags.go:64] FLAG: --x509: y\n"
END = "\nkubelet.service: Main process exited, code=exited\nkubelet.service: Failed with result 'exit-code'.\n"


@pytest.mark.parametrize(
    "line",
    [
        'E0101 run.go:72] "command failed" err="running with swap on is not supported"',
        "E0101 manager.go:1] cannot create request: proxyconnect tcp: connection refused",
        "kubelet.service: Failed at step EXEC spawning /usr/bin/kubelet: No such file or directory",
        '{"level":"fatal","msg":"discovery failed"}',
    ],
)
def test_the_cause_is_found_among_its_effects(line: str) -> None:
    effects = '\nE0101 kubelet.go:1] node "n1" not found' * 70
    assert cause(f"{START}panic: long ago{END}{START}{line}{effects}{END}{START}I0101 starting again") == line
