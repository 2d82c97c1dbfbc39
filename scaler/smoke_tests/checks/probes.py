"""Check liveness, readiness and startup probes."""

from __future__ import annotations

from typing import Any

from scaler.smoke_tests.checks import ApiCheck, CheckContext
from scaler.smoke_tests.manifests import service_of
from scaler.smoke_tests.parts import PROBE_KINDS, terminated_by_kubelet

_LIVENESS_SECONDS = 50.0


def _probe_liveness(context: CheckContext) -> str:
    wanted = {f"live-{kind}" for kind in PROBE_KINDS}

    def missing() -> set[str]:
        return wanted - terminated_by_kubelet(context.pod("probed"))

    if context.until(lambda: not missing(), _LIVENESS_SECONDS):
        return ""
    return f"not restarted though the liveness probe fails: {', '.join(sorted(missing()))}"


_READINESS_SECONDS = 20.0


def _probe_readiness(context: CheckContext) -> str:
    if why := context.ready("ready"):
        return why
    name = context.target.name("ready")

    def listed() -> bool:
        slices = [each for each in context.objects("EndpointSlice") if service_of(each) == name]
        points = [point for each in slices for point in each["endpoints"] or ()]
        return any(point.get("conditions", {}).get("ready") is not False for point in points)

    if not context.until(listed, _READINESS_SECONDS):
        return "a Ready pod is not among its Service's endpoints"
    for kind in PROBE_KINDS:
        context.run("ready", "touch /tmp/off", kind)
        if not context.until(lambda: not listed(), _READINESS_SECONDS):
            return f"{kind}: a pod whose probe fails stays among its Service's endpoints"
        context.run("ready", "rm /tmp/off", kind)
        if not context.until(listed, _READINESS_SECONDS):
            return f"{kind}: a pod whose probe succeeds again does not come back to its Service's endpoints"
    return ""


_STARTUP_SECONDS = 50.0


def _probe_startup(context: CheckContext) -> str:
    def status(name: str) -> dict[str, Any]:
        statuses = (context.pod("probed") or {}).get("status", {}).get("containerStatuses", ())
        return next((dict(each) for each in statuses if each["name"] == name), {})

    late = [f"start-{kind}" for kind in PROBE_KINDS]

    def finished() -> bool:
        decided = all(status(name).get("started") or status(name).get("restartCount") for name in late)
        return decided and "start-never" in terminated_by_kubelet(context.pod("probed"))

    context.until(finished, _STARTUP_SECONDS)
    killed = [name for name in late if status(name).get("restartCount")]
    if killed:
        return f"killed before its startup probe had succeeded: {', '.join(killed)}"
    waiting = [name for name in late if not status(name).get("started")]
    if waiting:
        return f"a startup probe that should pass did not succeed in time: {', '.join(waiting)}"
    if "start-never" not in terminated_by_kubelet(context.pod("probed")):
        return "a container whose startup probe never succeeds was not killed"
    return ""


CHECKS = (
    # A container is restarted when its exec, tcpSocket or httpGet liveness probe fails.
    ApiCheck("probe-liveness", "probes", _probe_liveness, needs=("main", "probed")),
    # The endpoints of a Service follow exec, tcpSocket and httpGet readiness probes that fail and then succeed.
    ApiCheck("probe-readiness", "probes", _probe_readiness, needs=("main", "ready")),
    # A startup probe delays the liveness probe until it succeeds; if it never does, the container is killed.
    ApiCheck("probe-startup", "probes", _probe_startup, needs=("main", "probed")),
)
