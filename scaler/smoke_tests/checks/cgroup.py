"""Check control groups: the cgroup driver, CPU and memory limits, and the enforcement of the limits."""

from __future__ import annotations

import re
from typing import Any

from scaler.model.resources import ONE, amount
from scaler.smoke_tests.checks import MAIN_SIZE, Absent, ApiCheck, CheckContext, CheckTarget, ShellCheck


def why_misplaced(path: str, pod_uid: str) -> str:
    """Return why a container's control group is not inside its pod's control group; empty if it is inside.

    ``path`` is the container's control group as /proc/PID/cgroup shows it; the last component has the container's ID.
    """
    pod, _, container = path.rstrip("/").rpartition("/")
    below = pod.rpartition("/")[2]
    if ":" in container:
        return "the kubelet uses the cgroup driver systemd, the runtime cgroupfs"
    if container.endswith(".scope"):
        wanted = f"pod{pod_uid.replace('-', '_')}.slice"
        return "" if below.endswith(wanted) else "the runtime uses the cgroup driver systemd, the kubelet cgroupfs"
    return "" if below == f"pod{pod_uid}" else "the container is not inside of its pod's control group"


def _cgroup_driver(context: CheckContext) -> str:
    pod = context.pod("main") or {}
    container = re.sub(".*//", "", pod["status"]["containerStatuses"][0]["containerID"])
    if why := context.ready("host"):
        return why
    output = context.run(
        "host", f"grep -hs {container} /proc/[0-9]*/cgroup | grep -E '^[0-9]+:(.*memory.*)?:' | head -n 1"
    )
    path = output.strip().rpartition(":/")[2] if ":cri-containerd:" not in output else output.strip().partition(":/")[2]
    if not path:
        return "no process of the container is in a control group of its own"
    why = why_misplaced(f"/{path}", pod["metadata"]["uid"])
    return f"{why}: /{path}" if why else ""


# A CPU request of 50m is 51 shares. With cgroup v2, runtimes convert 51 shares to a weight of 2, or of 11 since 2025.
_READ_LIMITS = """cd /sys/fs/cgroup || exit 1
if [ -e memory.max ]; then
  m=$(cat memory.max); c=$(cat cpu.max); w=$(cat cpu.weight)
  [ "$w" -lt 39 ] && w=51
else
  cd cpu 2>/dev/null || cd cpu,cpuacct
  m=$(cat ../memory/memory.limit_in_bytes); c="$(cat cpu.cfs_quota_us) $(cat cpu.cfs_period_us)"; w=$(cat cpu.shares)
fi"""
_SHARES = '[ "$w" = 51 ] || { echo "the CPU request is $w shares, not 51"; exit 1; }'
# The kernel rounds a memory limit down to whole pages.
_LARGEST_PAGE = 65536


def _cgroup_limits(target: CheckTarget) -> str | Absent:
    limits = target.resources.get("limits", {})
    if not {"cpu", "memory"} <= limits.keys():
        return Absent("the test pod has no limits of CPU and memory")
    size, quota = amount(limits["memory"]) // ONE, f"{amount(limits['cpu']) * 100} 100000"
    same_pages = f'[ "$m" != max ] && [ $((m / {_LARGEST_PAGE})) = {size // _LARGEST_PAGE} ]'
    lines = [
        _READ_LIMITS,
        f'{same_pages} || {{ echo "the memory limit is $m bytes, not {size}"; exit 1; }}',
        f"""[ "$c" = "{quota}" ] || {{ echo "the CPU limit is '$c', not '{quota}'"; exit 1; }}""",
    ]
    known = target.resources.get("requests", {}).get("cpu") == MAIN_SIZE["requests"]["cpu"]
    return "\n".join([*lines, _SHARES] if known else lines)


_SECONDS = 40.0

_CPU_STAT = (
    "cat /sys/fs/cgroup/cpu.stat /sys/fs/cgroup/cpu/cpu.stat /sys/fs/cgroup/cpu,cpuacct/cpu.stat 2>/dev/null; true"
)


def _cpu_throttled(context: CheckContext) -> str:
    if not context.until(lambda: "running" in _state(context, "burner"), _SECONDS):
        return "the container for the CPU load test does not run"
    outputs = []

    def throttled() -> bool:
        outputs.append(context.run("limits", _CPU_STAT, "burner"))
        return any(int(count) for count in re.findall(r"^nr_throttled (\d+)", outputs[-1], re.MULTILINE))

    if context.until(throttled, 10):
        return ""
    return f"a busy container with a CPU limit of 50m was never throttled: {outputs[-1].split()}"


# 128 plus the number of SIGKILL.
_SIGKILLED = 137


def _oom_kill(context: CheckContext) -> str:
    if not context.until(lambda: "terminated" in _state(context, "eater"), _SECONDS):
        return "a container with a limit of 32 MiB that takes 512 MiB was not killed in time"
    ended = _state(context, "eater")["terminated"]
    # containerd may notice the exit before the OOM event, and then reports "Error" (containerd issue 8180). SIGKILL
    # still means an OOM kill, since nothing else kills this container.
    if ended.get("reason") != "OOMKilled" and ended["exitCode"] != _SIGKILLED:
        return f"a container took more memory than its limit and ended with {ended.get('reason')} {ended['exitCode']}"
    if "running" not in _state(context, "burner"):
        return "the OOM kill of one container also ended another container of the pod"
    return ""


def _state(context: CheckContext, name: str) -> dict[str, Any]:
    statuses = (context.pod("limits") or {}).get("status", {}).get("containerStatuses", ())
    return next((dict(each["state"]) for each in statuses if each["name"] == name), {})


CHECKS = (
    # The kubelet and the runtime use the same cgroup driver, so that a container is inside its pod's cgroup.
    ApiCheck("cgroup-driver", "cgroup", _cgroup_driver, needs=("main", "host")),
    # A container's requests and limits appear in the files of its cgroup, with cgroup v1 or v2.
    ShellCheck("cgroup-limits", "node", _cgroup_limits, group="cgroup"),
    # A container that needs more CPU than its limit is throttled.
    ApiCheck("cpu-throttled", "cgroup", _cpu_throttled, needs=("main", "limits")),
    # A container that exceeds its memory limit is killed, and the other container in the pod is not.
    ApiCheck("oom-kill", "cgroup", _oom_kill, needs=("main", "limits")),
)
