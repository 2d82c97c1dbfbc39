"""Check access to a pod through the API: exec, logs and port-forward."""

from __future__ import annotations

from scaler.verify.checks import PORT, ApiCheck, JoinCheck, TestContext
from scaler.verify.manifests import LOG_LINE


def _logs_answer(scene: TestContext) -> str:
    output = scene.call("logs", scene.target.name("main"))
    return "" if LOG_LINE in output else "the pod's log is empty"


def _port_forward(scene: TestContext) -> str:
    result = scene.fetch_forwarded("main", PORT, "/name").decode(errors="replace").strip()
    wanted = scene.target.name("main")
    return "" if result == wanted else f"{result or 'nothing'} came through the forwarded port, not {wanted}"


CHECKS = (
    # A command can be run in a pod on the new node.
    JoinCheck("exec-answers", "node", lambda _: "true", group="access", full=False),
    # What a pod on the node printed can be read through the API.
    ApiCheck("logs-answer", "access", _logs_answer, full=False),
    # A port of a pod on the node answers through kubectl port-forward.
    ApiCheck("port-forward", "access", _port_forward),
)
