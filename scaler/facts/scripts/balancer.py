"""Runs on a host by its own Python (3.6 and later, standard library only): the running HAProxy and nginx, as JSON."""

import glob
import json
import os
import re
import resource
import shlex
import subprocess


def text_of(path):
    try:
        with open(path, "rb") as file:
            return file.read().decode("latin-1")
    except OSError:
        return ""


def output(*argv):
    return subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=20).stdout.decode("latin-1")


def described(pid, unit):
    """Return the files of a load balancer that name API servers, and the commands that validate and reload them."""
    program = re.sub(r" \(deleted\)$", "", os.readlink("/proc/%s/exe" % pid))
    command = text_of("/proc/%s/cmdline" % pid).replace("\0", " ")
    if command.startswith("nginx:"):
        options = [word for pair in re.findall(r" (-[cpe]) (\S+)", command) for word in pair]
        paths = re.findall(r"(?m)^# configuration file (.*):$", output(program, "-T", *options))
        paths, check, signal = paths or re.findall(r" -c (\S+)", command), [program, "-t", *options], "HUP"
    else:
        named = re.findall(r" -f (\S+)", command)
        paths = [path for each in named for path in sorted(glob.glob(each + "/*.cfg")) or [each]]
        check = [program, "-c", *(word for each in named for word in ("-f", each))]
        signal = "USR2" if " -W" in command else ""
    # Only new worker processes show that it has taken the configuration.
    wait = '; for i in $(seq 100); do [ "$(%s)" = "$old" ] || exit 0; sleep 0.1; done; echo no new workers; exit 1'
    if "yes" in output("systemctl", "show", "-p", "CanReload", unit):
        reload = "systemctl reload " + shlex.quote(unit)
    else:
        reload = signal and "kill -%s %s" % (signal, pid)
    if reload and signal:
        workers = "grep -ls '^PPid:.%s$' /proc/[0-9]*/status || true" % pid
        reload = "old=$(%s); %s%s" % (workers, reload, wait % workers)
    files = {os.path.realpath(path): text_of(path) for path in paths if ":6443" in text_of(path)}
    return {"unit": unit, "files": files, "check": check, "reload": reload}


def main():
    # nginx logs a warning if it may open fewer files than it has connections.
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        if re.match(r"nginx: master|[^\0]*\bhaproxy\0", text_of("/proc/%s/cmdline" % pid)):
            units = re.findall(r"/([^/\n]+\.service)", text_of("/proc/%s/cgroup" % pid))
            if units and output("systemctl", "show", "-p", "MainPID", units[-1]).strip() == "MainPID=" + pid:
                found.append(described(pid, units[-1]))
    print(json.dumps({"running": found}))


main()
