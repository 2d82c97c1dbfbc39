"""A unit fails before its program starts."""

import pytest

from scaler.model.logs import cause

START = "Starting kubelet.service - Kubelet..."
OLD_ERROR = 'E0101 10:00:00.000000 1 kubelet.go:12] "Image garbage collection failed once"'
FAILED = "kubelet.service: Control process exited, code=exited, status=1/FAILURE"


@pytest.mark.parametrize("output", ["", "mount: /var/lib/kubelet: no such device"])
def test_an_error_of_the_previous_process_is_not_quoted(output: str) -> None:
    log = f"{START}\n{OLD_ERROR}\n{START}\n{output}\n{FAILED}\n{START}\n"
    assert cause(log) == (output or FAILED)
