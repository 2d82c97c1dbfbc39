"""Read the load balancers that run on a host."""

import glob
import os
import re
import resource
import shlex

from scaler.host.common import (
    Json,
    Process,
    listeners,
    output,
    processes,
    read_bytes,
)


def query(*argv: str) -> str:
    return output(*argv, seconds=20, required=True)


def describe(process: Process) -> Json:
    """Return a load balancer's files with servers or frontends, and the commands that validate and reload them."""
    pid, unit, program, command = process.pid, process.unit(), process.program(), " ".join(process.argv)
    if command.startswith("nginx:"):
        options = [word for pair in re.findall(r" (-[cpe]) (\S+)", command) for word in pair]
        paths = re.findall(r"(?m)^# configuration file (.*):$", query(program, "-T", *options))
        paths, check, signal = paths or re.findall(r" -c (\S+)", command), [program, "-t", *options], "HUP"
    else:
        named = re.findall(r" -f (\S+)", command)
        paths = [path for each in named for path in sorted(glob.glob(each + "/*.cfg")) or [each]]
        check = [program, "-c", *(word for each in named for word in ("-f", each))]
        signal = "USR2" if " -W" in command else ""
    if "yes" in query("systemctl", "show", "-p", "CanReload", unit):
        reload = "systemctl reload " + shlex.quote(unit)
    else:
        reload = signal and "kill -%s %s" % (signal, pid)
    texts = {os.path.realpath(path): read_bytes(path).decode("latin-1") for path in paths}
    files = {
        path: text
        for path, text in texts.items()
        if re.search(":6443|listen|bind|proxy_pass|upstream|backend|stats", text)
    }
    return {"unit": unit, "files": files, "check": check, "reload": reload}


def is_balancer(process: Process) -> bool:
    """Return whether this is the main process of a unit that runs nginx or HAProxy."""
    unit = process.unit() if re.match(r"nginx: master|.*\bhaproxy$", process.argv[0]) else ""
    return bool(unit) and query("systemctl", "show", "-p", "MainPID", unit).strip() == "MainPID=" + process.pid


def read() -> Json:
    # nginx logs a warning if its limit of open files is below worker_connections.
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    return {"running": [describe(each) for each in processes() if is_balancer(each)]}


def read_failed_reload() -> Json:
    """Return the ``unit`` of an HAProxy whose last reload has failed, if its master process counts such failures."""
    for process in processes(["haproxy"]):
        failures = re.search(r"type=m;[^|]*failedreloads=[1-9]", process.environment().get("HAPROXY_PROCESSES", ""))
        if failures and is_balancer(process):
            return {"unit": process.unit()}
    return {"unit": ""}


def listening() -> Json:
    """Return the systemd services that listen on TCP ports, without the processes of pods."""
    found = [
        {"address": each.address, "port": each.port, "program": owner.read("comm").strip(), "unit": owner.unit()}
        for each, owners in listeners().items()
        for owner in owners
        if owner.unit() and not owner.in_pod()
    ]
    return {"listeners": found}
