"""Runs on a host by its own Python (3.6 and later, standard library only): how its components are set up, as JSON.

It reads, it changes nothing. Units are read from the disk, as a restart would find them, not as systemd remembers them.
"""

import base64
import glob
import json
import os
import platform
import re
import ssl
import subprocess
import time

COMPONENTS = (
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "containerd",
)
# Where systemd looks for units, what counts most first.
PLACES = (
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator.early",
    "/etc/systemd/system",
    "/etc/systemd/system.attached",
    "/run/systemd/system",
    "/run/systemd/system.attached",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
    "/run/systemd/generator.late",
)
CONFIG = re.compile(r"--config(?:-file)?[= ]\s*[\"']?(/[^\s\"'\\]+)")
KUBECONFIG = re.compile(r"(?:^\s*|\s--)kubeconfig[=: ]\s*[\"']?(/[^\s\"'\\]+)", re.MULTILINE)
SERVER = re.compile(r"\bserver:\s*[\"']?(https?://[^\s\"',}]+)")
ENVIRONMENT = re.compile(r"^\s*EnvironmentFile\s*=\s*-?(/\S+)", re.MULTILINE)
CERT_DIR = re.compile(r"--cert-dir[= ]\s*[\"']?(/[^\s\"'\\]+)")
VERSION = re.compile(r"\bv?(\d+\.\d+\.\d+[^\s,]*)")
SERVING = re.compile(r"(?:tlsCertFile\"?:|--tls-cert-file[= ])\s*[\"']?(/[^\s\"'\\]+)")
CLIENT = re.compile(r"client-certificate(-data)?:\s*[\"']?((?(1)(?:[A-Za-z0-9+/=]{4})+|[^\s\"',}]+))")
RENEWS = re.compile(r"rotateCertificates\"?: *true|--rotate-certificates(?!=false)")
PEM = re.compile("-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
LARGEST = 1 << 18


def text_of(path):
    try:
        if not os.path.isfile(path) or os.path.getsize(path) > LARGEST:
            return ""
        with open(path, "rb") as file:
            return file.read().decode(errors="replace")
    except OSError:
        return ""


def unit_files(name):
    """Return a unit's fragment and its drop-ins, in the order in which systemd reads them."""
    fragment = next((p for p in (os.path.join(place, name) for place in PLACES) if os.path.isfile(p)), "")
    if not fragment:
        return []
    stem = name.rpartition(".")[0].split("-")
    levels = ["service.d"] + ["-".join(stem[:n]) + "-.service.d" for n in range(1, len(stem))] + [name + ".d"]
    found = {}
    for level in levels:
        for place in reversed(PLACES):
            for path in glob.glob(os.path.join(place, level, "*.conf")):
                found[os.path.basename(path)] = path
    drop_ins = [found[key] for key in sorted(found) if os.path.realpath(found[key]) != "/dev/null"]
    return [{"path": path, "text": text_of(path)} for path in [fragment, *drop_ins]]


def starting(component):
    """Return the unit that starts a component under a name of its own, if one does."""
    shell = r"(?:\S*sh -c [\"']?(?:exec )?)?"
    command = re.compile(r"^ExecStart=[-@:+!]*%s(?:/\S*/)?%s(?:[\s\"']|$)" % (shell, component), re.MULTILINE)
    paths = [path for place in PLACES for path in sorted(glob.glob(os.path.join(place, "*.service")))]
    return next((os.path.basename(path) for path in paths if command.search(text_of(path))), "")


def processes():
    """Return component, process, arguments and unit of each that runs on this host; what is in a container does not."""
    found, here = [], os.readlink("/proc/self/ns/pid")
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        pid = path.split("/")[2]
        try:
            if os.readlink("/proc/%s/ns/pid" % pid) != here:
                continue
            with open(path, "rb") as file:
                argv = [word.decode(errors="replace") for word in file.read().split(b"\0") if word]
            if argv and os.path.basename(argv[0]) in COMPONENTS:
                unit = re.findall(r"/([^/\n]+\.service)", text_of("/proc/%s/cgroup" % pid))
                found.append((os.path.basename(argv[0]), pid, argv, unit[-1] if unit else ""))
        except OSError:
            continue
    return found


def api_server(text):
    """Return the kubeconfig that a component's flags or configuration name, and where it has which server.

    Nothing else of that file goes out: it may have a key.
    """
    for path in KUBECONFIG.findall(text):
        config = text_of(path)
        found = SERVER.search(config)
        if found:
            return {"path": path, "line": config.count("\n", 0, found.start()) + 1, "server": found.group(1)}
    return None


def certificates(text):
    """Return the certificates that a kubelet or kube-proxy has and nothing renews, by path. No key goes out."""
    found = {path: text_of(path) for path in SERVING.findall(text)}
    for path in [] if RENEWS.search(text) else KUBECONFIG.findall(text):
        for embedded, value in CLIENT.findall(text_of(path)):
            found[path] = base64.b64decode(value).decode("latin-1") if embedded else text_of(value)
    return {path: pem for path, content in found.items() for pem in PEM.findall(content)[:1]}


def version(path):
    try:
        done = subprocess.run([path, "--version"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=10)
        found = VERSION.search(done.stdout.decode(errors="replace"))
        return found.group(1) if found else ""
    except (OSError, subprocess.SubprocessError):
        return ""


def same(path, other):
    try:
        return os.path.samefile(path, other)
    except OSError:
        return False


def unit(component, files, running):
    """Return all that says how a component is set up, by its unit where it has one, else by its process."""
    texts = "\n".join(file["text"] for file in files)
    environment = {path: text_of(path) for path in ENVIRONMENT.findall(texts)}
    pid, argv = running or ("", [])
    text = "\n".join([texts, *environment.values(), " ".join(argv) + " "])
    paths = set(CONFIG.findall(text))
    if component == "containerd":
        paths.add("/etc/containerd/config.toml")
    binaries = re.findall(r"(/[\w./-]*/%s)(?=[\s\"']|$)" % component, texts, re.MULTILINE)
    binaries = [path for path in binaries if not os.path.isdir(path)]
    binary, process = binaries[-1] if binaries else "", "/proc/%s/exe" % pid if pid else ""
    found = version(binary or process)
    configs = {path: text_of(path) for path in sorted(paths) if os.path.isfile(path)}
    of_node = "\n".join([*configs.values(), text]) if component in ("kubelet", "kube-proxy") else ""
    return {
        "component": component,
        "files": files,
        "environment": environment,
        "configs": configs,
        "api": api_server(of_node),
        "certificates": certificates(of_node),
        "argv": argv,
        "version": found,
        "running": "" if not process else found if not binary or same(binary, process) else version(process),
    }


def serving(kubelet):
    """Return whether the kubelet has a certificate that it requested to serve with, and the day since it is expired."""
    texts = [file["text"] for file in kubelet["files"]] + list(kubelet["environment"].values())
    places = CERT_DIR.findall("\n".join([*texts, " ".join(kubelet["argv"])]))
    path = os.path.join(places[-1] if places else "/var/lib/kubelet/pki", "kubelet-server-current.pem")
    found = {"serving": os.path.exists(path)}
    try:
        # The only reader of certificates in the standard library.
        ends = ssl.cert_time_to_seconds(ssl._ssl._test_decode_cert(path)["notAfter"])
    except (AttributeError, KeyError, OSError, ValueError):
        return found
    if ends < time.time():
        found["serving_ended"] = time.strftime("%Y-%m-%d", time.gmtime(ends))
    return found


def main():
    running = {}
    for component, pid, argv, name in processes():
        # containerd's shims and ctr have names of their own; of two the first is the unit's.
        running.setdefault(component, (pid, argv, name))
    units = []
    for component in COMPONENTS:
        pid, argv, name = running.get(component, ("", [], ""))
        files = unit_files(name or component + ".service") or unit_files(component + ".service")
        files = files or unit_files(starting(component))
        if files or pid:
            units.append(unit(component, files, (pid, argv) if pid else None))
    containerd = next((each["version"] for each in units if each["component"] == "containerd"), "")
    machine = {
        "cgroup": 2 if os.path.exists("/sys/fs/cgroup/cgroup.controllers") else 1,
        "kernel": platform.release(),
        "containerd": containerd,
        "runc": version("runc") if containerd else "",
    }
    for kubelet in [each for each in units if each["component"] == "kubelet"]:
        machine.update(serving(kubelet))
    print(json.dumps({"units": units, "machine": machine, "receipt": os.path.exists("/var/lib/scaler/worker.json")}))


main()
