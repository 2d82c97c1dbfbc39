"""Read how a host's components are set up: by their units on the disk, as a restart would find them."""

import base64
import glob
import os
import platform
import re
import ssl
import time
from typing import Dict, List, Optional

from scaler.host.common import (
    CERTIFICATE,
    COMPONENTS,
    CONTROL_PLANE,
    RECORDS,
    SERVER,
    Json,
    Process,
    components,
    flag,
    last,
    link,
    output,
    processes,
    small_text,
)
from scaler.host.unit_files import parse_unit, shell_command

# The directories in which systemd searches for units, highest precedence first.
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
CONFIG = re.compile(r"(?:--config(?:-file)?|ETCD_CONFIG_FILE)[= ]\s*[\"']?(/[^\s\"'\\]+)")
KUBECONFIG = re.compile(r"(?:^\s*|\s--)kubeconfig[=: ]\s*[\"']?(/[^\s\"'\\]+)", re.MULTILINE)
CERT_DIR = re.compile(r"--cert-dir[= ]\s*[\"']?(/[^\s\"'\\]+)")
VERSION = re.compile(r"\bv?(\d+\.\d+\.\d+[^\s,]*)")
SERVING = re.compile(r"(?:tlsCertFile\"?:|--tls-cert-file[= ])\s*[\"']?(/[^\s\"'\\]+)")
CLIENT = re.compile(r"client-certificate(-data)?:\s*[\"']?((?(1)(?:[A-Za-z0-9+/=]{4})+|[^\s\"',}]+))")
# A flag, a variable or a field that names the CAs of clients, or a CA that signs their certificates.
CA_FILE = re.compile(r"(?i)(?:trusted.ca|client-ca|cluster-signing[\w-]*-cert).file[\"']?[=: ]\s*[\"']?([^\s\"'\\,}]+)")
# The variables that decide who can connect to etcd. Others may have secrets.
ETCD_ACCESS = re.compile(r"ETCD_(LISTEN_\w+|\w+_FILE|\w+_AUTH|\w+_ALLOWED_\w+)$")
ROTATION_ENABLED = re.compile(r"rotateCertificates\"?: *true|--rotate-certificates(?!=false)")


def unit_files(name: str) -> List[Dict[str, str]]:
    """Return a unit's fragment and its drop-ins, in the order in which systemd reads them."""
    fragment = next((p for p in (os.path.join(place, name) for place in PLACES) if os.path.isfile(p)), "")
    if not fragment:
        return []
    stem = name.rpartition(".")[0].split("-")
    levels = ["service.d"] + ["-".join(stem[:n]) + "-.service.d" for n in range(1, len(stem))] + [name + ".d"]
    by_name = {}
    for level in levels:
        for place in reversed(PLACES):
            for path in glob.glob(os.path.join(place, level, "*.conf")):
                by_name[os.path.basename(path)] = path
    drop_ins = [by_name[key] for key in sorted(by_name) if os.path.realpath(by_name[key]) != "/dev/null"]
    return [{"path": path, "text": small_text(path)} for path in [fragment, *drop_ins]]


def unit_that_starts(component: str) -> str:
    """Return the unit whose ExecStart runs ``component``, whatever the unit's name; empty if there is none."""
    for place in PLACES:
        for path in sorted(glob.glob(os.path.join(place, "*.service"))):
            text = small_text(path)
            # A host has hundreds of units, so only likely ones are parsed.
            if component in text and program_name(text) == component:
                return os.path.basename(path)
    return ""


def program_name(unit_text: str) -> str:
    """Return the name of the program that a unit starts, directly or with ``sh -c``."""
    argv = [word.text for word in parse_unit(unit_text).command({})]
    argv = shell_command(argv) or argv
    return os.path.basename(argv[0]) if argv else ""


def api_server(text: str) -> Optional[Json]:
    """Find the kubeconfig in a component's flags or configuration; return its path, server URL and the URL's line.

    Nothing else from the kubeconfig leaves the host, because it may contain a key.
    """
    for path in KUBECONFIG.findall(text):
        config = small_text(path)
        found = SERVER.search(config)
        if found:
            return {"path": path, "line": config.count("\n", 0, found.start()) + 1, "server": found.group(1)}
    return None


def certificates(text: str) -> Dict[str, str]:
    """Return the certificates of a kubelet or kube-proxy that are not rotated automatically, by path; never keys."""
    found = {path: small_text(path) for path in SERVING.findall(text)}
    for path in [] if ROTATION_ENABLED.search(text) else KUBECONFIG.findall(text):
        for embedded, value in CLIENT.findall(small_text(path)):
            found[path] = base64.b64decode(value).decode("latin-1") if embedded else small_text(value)
    return {path: pem for path, content in found.items() for pem in CERTIFICATE.findall(content)[:1]}


def client_chain(text: str) -> str:
    """Return the client certificate in a kubelet's kubeconfig, with its chain; never its key."""
    for path in KUBECONFIG.findall(text):
        for embedded, value in CLIENT.findall(small_text(path)):
            file = os.path.join(os.path.dirname(path), value)
            content = base64.b64decode(value).decode("latin-1") if embedded else small_text(file)
            return "\n".join(CERTIFICATE.findall(content))
    return ""


def cas(text: str, running: Optional[Process]) -> Dict[str, str]:
    """Return the certificates in the files of CAs that a component's settings name, by path; never keys."""
    return {path: "\n".join(CERTIFICATE.findall(text_for(running, path))) for path in CA_FILE.findall(text)}


def text_for(process: Optional[Process], path: str) -> str:
    """Return a file as ``process`` finds it, which may be in a container; without one, as the host has it."""
    if process is None:
        return small_text(path)
    return small_text(process.path + ("/root" if os.path.isabs(path) else "/cwd/") + path)


def describe_container(process: Process) -> Json:
    """Return what decides whom a component in a container trusts; etcd's variables become flags."""
    variables = {name: value for name, value in process.environment().items() if ETCD_ACCESS.match(name)}
    flags = ["--%s=%s" % (name[len("ETCD_") :].lower().replace("_", "-"), value) for name, value in variables.items()]
    argv = [process.argv[0], *flags, *process.argv[1:]]
    configs = {path: text_for(process, path) for path in CONFIG.findall(" ".join(argv))}
    trusted = cas("\n".join([" ".join(argv), *configs.values()]), process)
    return {"component": process.name, "files": [], "configs": configs, "argv": argv, "cas": trusted}


def containers() -> List[Json]:
    """Describe the control plane's containers in the host's network, like the static pods of kubeadm."""
    network = link("/proc/self/ns/net")
    found = [each for each in processes(CONTROL_PLANE) if each.in_container() and each.namespace("net") == network]
    return [describe_container(each) for each in found]


def version(path: str) -> str:
    # On arm64, etcd 3.4 exits without this variable, before it reads its flags.
    printed = output("env", "ETCD_UNSUPPORTED_ARCH=arm64", path, "--version")
    return "".join(VERSION.findall(printed)[:1])


def is_same_file(path: str, other: str) -> bool:
    try:
        return os.path.samefile(path, other)
    except OSError:
        return False


def describe(component: str, files: List[Dict[str, str]], running: Optional[Process]) -> Json:
    """Return a component's files, command line and versions, from its unit's ``files`` and its running process."""
    texts = "\n".join(file["text"] for file in files)
    unit = parse_unit(*(file["text"] for file in files))
    environment = {path: small_text(path) for path in unit.environment_files()}
    argv, process = (running.argv, running.path + "/exe") if running else ([], "")
    text = "\n".join([texts, *environment.values(), " ".join(argv) + " "])
    paths = set(CONFIG.findall(text))
    if component == "containerd":
        paths.add("/etc/containerd/config.toml")
    binaries = re.findall(r"(/[\w./-]*/%s)(?=[\s\"']|$)" % component, texts, re.MULTILINE)
    binary = last([path for path in binaries if not os.path.isdir(path)])
    installed = version(binary or process)
    running_version = installed if process else ""
    if process and binary and not is_same_file(binary, process):
        running_version = version(process)
    configs = {path: small_text(path) for path in sorted(paths) if os.path.isfile(path)}
    node_settings = "\n".join([*configs.values(), text]) if component in ("kubelet", "kube-proxy") else ""
    return {
        "component": component,
        "files": files,
        "environment": environment,
        "configs": configs,
        "api": api_server(node_settings),
        "certificates": certificates(node_settings),
        "client_chain": client_chain(node_settings) if component == "kubelet" else "",
        "cas": cas("\n".join([*configs.values(), text]), running),
        "argv": argv,
        "version": installed,
        "running": running_version,
    }


def serving(kubelet: Json) -> Json:
    """Return whether the kubelet has obtained a serving certificate by CSR, and its expiry date if it has expired."""
    texts = [file["text"] for file in kubelet["files"]] + list(kubelet["environment"].values())
    places = CERT_DIR.findall("\n".join([*texts, " ".join(kubelet["argv"])]))
    path = os.path.join(last(places) or "/var/lib/kubelet/pki", "kubelet-server-current.pem")
    found: Json = {"serving": os.path.exists(path)}
    try:
        # This private function is the only way to parse a certificate file with the standard library.
        ends = ssl.cert_time_to_seconds(ssl._ssl._test_decode_cert(path)["notAfter"])  # type: ignore[attr-defined]
    except (AttributeError, KeyError, OSError, ValueError):
        return found
    if ends < time.time():
        found["serving_ended"] = time.strftime("%Y-%m-%d", time.gmtime(ends))
    return found


def dockershim(running: Dict[str, Process]) -> Dict[str, str]:
    """Return the sandbox image and the CNI directory of cri-dockerd or the kubelet, if Docker runs."""
    shim = running.get("cri-dockerd") or running.get("kubelet")
    if not shim or "dockerd" not in running:
        return {}
    # The default image changes with the releases of both programs.
    usage = output(shim.path + "/exe", "--help", with_errors=True)
    return {
        name: flag(shim.argv, name) or last(re.findall(r'--%s string.*\(default "([^"]+)"' % name, usage))
        for name in ("pod-infra-container-image", "cni-bin-dir")
    }


def read() -> Json:
    names = (*COMPONENTS, "containerd")
    running, units = components(processes((*names, "dockerd", "cri-dockerd"))), []
    for component in names:
        process, usual = running.get(component), component + ".service"
        files = unit_files(process.unit() if process else "") or unit_files(usual)
        files = files or unit_files(unit_that_starts(component))
        if process and process.unit() and "dockerd" in running and process.unit() == running["dockerd"].unit():
            # dockerd has started its own containerd, with a command that no unit has.
            files = []
        if files or process:
            units.append(describe(component, files, process))
    containerd = next((each["version"] for each in units if each["component"] == "containerd"), "")
    machine = {
        "cgroup": 2 if os.path.exists("/sys/fs/cgroup/cgroup.controllers") else 1,
        "kernel": platform.release(),
        "containerd": containerd,
        "dockershim": dockershim(running),
        "runc": version("runc") if containerd else "",
    }
    for kubelet in [each for each in units if each["component"] == "kubelet"]:
        machine.update(serving(kubelet))
    receipt = os.path.exists(RECORDS + "/worker.json")
    return {"units": units, "containers": containers(), "machine": machine, "receipt": receipt}
