"""Check liveness, readiness and startup probes."""

from __future__ import annotations

from typing import Any

from scaler.model import versions
from scaler.verify.checks import Absent, ApiCheck, TestContext
from scaler.verify.manifests import service_of
from scaler.verify.parts import KINDS, terminated_by_kubelet

_GRPC_SINCE = (1, 24)


def _probe_grpc(scene: TestContext) -> str | Absent:
    version = scene.target.facts.version
    if versions.minor(version) < _GRPC_SINCE:
        return Absent(f"Kubernetes {version} has no gRPC probes (since 1.24)")
    return Absent("the image has no program that answers gRPC health checks")


_LIVENESS_SECONDS = 50.0


def _probe_liveness(scene: TestContext) -> str:
    wanted = {f"live-{kind}" for kind in KINDS}

    def missing() -> set[str]:
        return wanted - terminated_by_kubelet(scene.pod("probed"))

    if scene.until(lambda: not missing(), _LIVENESS_SECONDS):
        return ""
    return f"not restarted though the liveness probe fails: {', '.join(sorted(missing()))}"


_READINESS_SECONDS = 20.0


def _probe_readiness(scene: TestContext) -> str:
    if why := scene.ready("ready"):
        return why
    name = scene.target.name("ready")

    def listed() -> bool:
        slices = [each for each in scene.objects("EndpointSlice") if service_of(each) == name]
        points = [point for each in slices for point in each["endpoints"] or ()]
        return any(point.get("conditions", {}).get("ready") is not False for point in points)

    if not scene.until(listed, _READINESS_SECONDS):
        return "a Ready pod is not among its Service's endpoints"
    for kind in KINDS:
        scene.run("ready", "touch /tmp/off", kind)
        if not scene.until(lambda: not listed(), _READINESS_SECONDS):
            return f"{kind}: a pod whose probe fails stays among its Service's endpoints"
        scene.run("ready", "rm /tmp/off", kind)
        if not scene.until(listed, _READINESS_SECONDS):
            return f"{kind}: a pod whose probe succeeds again does not come back to its Service's endpoints"
    return ""


_STARTUP_SECONDS = 50.0


def _probe_startup(scene: TestContext) -> str:
    def of(name: str) -> dict[str, Any]:
        statuses = (scene.pod("probed") or {}).get("status", {}).get("containerStatuses", ())
        return next((dict(each) for each in statuses if each["name"] == name), {})

    late = [f"start-{kind}" for kind in KINDS]

    def over() -> bool:
        decided = all(of(name).get("started") or of(name).get("restartCount") for name in late)
        return decided and "start-never" in terminated_by_kubelet(scene.pod("probed"))

    scene.until(over, _STARTUP_SECONDS)
    killed = [name for name in late if of(name).get("restartCount")]
    if killed:
        return f"killed before its startup probe had succeeded: {', '.join(killed)}"
    waiting = [name for name in late if not of(name).get("started")]
    if waiting:
        return f"a startup probe that should succeed did not within {_STARTUP_SECONDS:g} s: {', '.join(waiting)}"
    if "start-never" not in terminated_by_kubelet(scene.pod("probed")):
        return "a container whose startup probe never succeeds was not killed for it"
    return ""


CHECKS = (
    # A gRPC probe succeeds for a container that answers gRPC health checks.
    ApiCheck("probe-grpc", "probes", _probe_grpc),
    # A container whose liveness probe fails is restarted: by exec, tcpSocket and httpGet.
    ApiCheck("probe-liveness", "probes", _probe_liveness, needs=("main", "probed")),
    # A pod whose readiness probe fails is removed from its Service's endpoints, and added again when the probe
    # succeeds: by exec, tcpSocket and httpGet.
    ApiCheck("probe-readiness", "probes", _probe_readiness, needs=("main", "ready")),
    # A startup probe delays the liveness probe until it succeeds; if it never does, the container is killed.
    ApiCheck("probe-startup", "probes", _probe_startup, needs=("main", "probed")),
)
