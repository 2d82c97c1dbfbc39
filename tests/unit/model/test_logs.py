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


OOM = 'I0101 server.go:498] "Failed to ApplyOOMScoreAdj" err="write /proc/self/oom_score_adj: permission denied"'
LAST = 'E0101 kuberuntime_manager.go:301] "Failed to register" err="plugin binary directory /opt/x did not exist"'


@pytest.mark.parametrize("harmless", [OOM, OOM.replace("I0101", "W0101"), OOM.replace("I0101", "E0101")])
@pytest.mark.parametrize("start", [START, "Started Kubernetes kubelet.\n"], ids=["systemd 252", "systemd 239"])
def test_the_last_error_before_the_exit_wins_over_a_line_after_which_the_program_went_on(
    harmless: str, start: str
) -> None:
    assert cause(f"{start}panic: long ago{END}" + f"{start}{harmless}\n{LAST}{END}" * 2) == LAST


def test_an_info_line_of_the_newest_start_does_not_hide_the_error_of_the_one_before() -> None:
    assert cause(f"{START}{OOM}\n{LAST}{END}{START}{OOM}") == LAST
