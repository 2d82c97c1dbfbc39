"""Control when an API server starts, whether the Service ``kubernetes`` leads to it, and who has its port."""

import contextlib
import os

from scaler.host import disk
from scaler.host.change import files
from scaler.host.change.units import APISERVER, run_job
from scaler.host.programs import exit_on, run, systemctl
from scaler.host.read.components import unit_files
from scaler.host.read.units import properties
from scaler.host.unit_files import parse_unit

HIDDEN_FLAG = "endpoint-reconciler-type"
_RELAY = "scaler-api-relay"
_NODE_UNITS = ("kubelet.service", "kube-proxy.service")
# The last drop-in counts, and the last flag.
_TEST = "/run/systemd/system/%s.d/zz-scaler-test.conf" % APISERVER
_HOLD = "/etc/systemd/system/%s.d/zz-scaler-hold.conf" % APISERVER
_HOLD_TEXT = """\
# Written by scaler for one reboot: the API server waits until scaler has tested the host's network.
[Service]
ExecStartPre=-+/bin/sh -c 'timeout {seconds} sh -c "while [ -e {path} ]; do sleep 0.2; done"; rm -f {path}'
ExecStartPre=-+/bin/systemctl --quiet stop {relay}.socket {relay}.service
TimeoutStartSec={start_seconds}
"""


def begin_test() -> None:
    """Stop the API server; until ``end_test``, it starts without adding its address to the Service."""
    end_test()
    _kill()
    command = parse_unit(*(file["text"] for file in unit_files(APISERVER))).value("ExecStart")
    _write(_TEST, "[Service]\nExecStart=\nExecStart=%s --%s=none\n" % (command, HIDDEN_FLAG))
    systemctl("daemon-reload")


def end_test() -> None:
    """Stop an API server that runs for a test; its next start is an ordinary one."""
    stop_relay()
    if os.path.exists(_TEST):
        _kill()
        _remove(_TEST)


def hold(seconds: int) -> None:
    """Let the API server wait for ``release`` after the next boot, but at most ``seconds``."""
    # A node that starts only after the API server cannot set up the network before it.
    if set(_NODE_UNITS).isdisjoint(properties(APISERVER, "Before")["Before"].split()):
        _write(_HOLD, _HOLD_TEXT.format(path=_HOLD, relay=_RELAY, seconds=seconds, start_seconds=seconds + 90))


def release() -> None:
    """Let the API server start."""
    stop_relay()
    _remove(_HOLD)


def start_relay(address: str, server: str) -> None:
    """Forward ``address`` to another ``server``, unless the API server has that port or is about to take it."""
    stop_relay()
    state = properties(APISERVER, "Job", "ActiveState")
    is_stopped = state.get("Job", "0") in ("", "0") and state["ActiveState"] in ("inactive", "failed")
    if is_stopped or os.path.exists(_HOLD):
        listen = "--socket-property=ListenStream=" + address
        run(["systemd-run", "--collect", "--unit=" + _RELAY, listen, "/lib/systemd/systemd-socket-proxyd", server])


def stop_relay() -> None:
    """Free the API server's port."""
    systemctl("stop", _RELAY + ".socket", _RELAY + ".service")


def _kill() -> None:
    """Stop the API server at once; it has no clients to wait for."""
    systemctl("stop", "--no-block", APISERVER)
    systemctl("kill", "--signal=KILL", APISERVER)
    exit_on(run_job("stop", APISERVER))


def _write(path: str, text: str) -> None:
    disk.make_directories(os.path.dirname(path))
    files.write(path, text.encode(), mode=0o644)


def _remove(path: str) -> None:
    files.remove(path)
    with contextlib.suppress(OSError):
        os.rmdir(os.path.dirname(path))
    systemctl("daemon-reload")
