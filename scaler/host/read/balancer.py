"""Read the load balancers that run on a host."""

import contextlib
import glob
import os
import re
import resource
import shlex
import socket
import threading
import time
from typing import Dict, List, Set

from scaler.host.common import (
    Json,
    Process,
    listeners,
    output,
    processes,
    read_bytes,
)
from scaler.host.read.balancers.workers import has_reload_failed
from scaler.host.timeouts import scaled

_ASIDE = "# set aside by scaler: "
_SERVER_NAME = r"""(?m)(?:^|[{;])[ \t]*server[ \t]+%s["']?(?:ipv[46]@)?([\w.-]*[a-zA-Z][\w.-]*)"""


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
        if re.search(r"\bserver\s.*:\d|listen|bind|proxy_pass|upstream|backend|stats", text)
    }
    return {"unit": unit, "files": files, "check": check, "reload": reload}


def is_balancer(process: Process) -> bool:
    """Return whether this is the main process of a unit that runs nginx or HAProxy."""
    return bool(re.match(r"nginx: master|.*\bhaproxy$", process.argv[0])) and is_main(process)


def describe_keepalived(process: Process) -> Json:
    """Return Keepalived's files with real servers, and the commands that validate and reload them."""
    named = re.findall(r" (?:-f |--use-file[= ])(\S+)", " ".join(process.argv))
    paths = named[-1:] or ["/etc/keepalived/keepalived.conf"]
    files = {}
    for path in paths:
        text = read_bytes(path).decode("latin-1")
        for pattern in re.findall(r"(?m)^\s*include\w*\s+(\S+)", text):
            paths += sorted(set(glob.glob(os.path.join(os.path.dirname(path), pattern))) - set(paths))
        if re.search(r"real_server\s", text):
            files[os.path.realpath(path)] = text
    # Status 6 only says that others than root may change a script, which is no matter of this edit.
    check = ["sh", "-c", '"$0" --config-test -f "$1" || [ $? = 6 ]', process.program(), paths[0]]
    return {"unit": process.unit(), "files": files, "check": check, "reload": "kill -HUP " + process.pid}


def is_main(process: Process) -> bool:
    """Return whether this is the main process of a unit."""
    unit = process.unit()
    return bool(unit) and query("systemctl", "show", "-p", "MainPID", unit).strip() == "MainPID=" + process.pid


def read(port: int) -> Json:
    """Return each load balancer that may serve the API, with the addresses of its servers at ``port``."""
    keepalived = [describe_keepalived(each) for each in processes(["keepalived"]) if is_main(each)]
    running = proxies()
    addresses = resolve(running, ":%d" % port)
    return {"running": [dict(each, addresses=addresses) for each in running + keepalived if each["files"]]}


def resolve(programs: List[Json], suffix: str = "") -> Dict[str, List[str]]:
    """Return the addresses that this host finds within a second for the names of servers that end in ``suffix``."""
    addresses = {}

    def look_up(name: str) -> None:
        with contextlib.suppress(OSError, UnicodeError):
            addresses[name] = sorted({str(each[4][0]) for each in socket.getaddrinfo(name, None)})

    names: Set[str] = set()
    for program in programs:
        is_nginx = program["check"][1] == "-t"
        text = "\n".join(program["files"].values()).replace(_ASIDE, "")
        names.update(re.findall(_SERVER_NAME % ("" if is_nginx else r"\S+[ \t]+") + suffix, text))
    threads = [threading.Thread(target=look_up, args=(name,), daemon=True) for name in names]
    for thread in threads:
        thread.start()
    end = time.monotonic() + scaled(1)
    for thread in threads:
        thread.join(max(0, end - time.monotonic()))
    return dict(addresses)


def proxies() -> List[Json]:
    """Return each HAProxy and nginx that runs."""
    # nginx logs a warning if its limit of open files is below worker_connections.
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    return [describe(each) for each in processes() if is_balancer(each)]


def read_failed_reload() -> Json:
    """Return the ``unit`` of an HAProxy whose last reload has failed."""
    for process in processes(["haproxy"]):
        if has_reload_failed(process) and is_balancer(process):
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
