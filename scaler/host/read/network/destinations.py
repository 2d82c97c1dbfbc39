"""Read how a host resolves names, and which servers its components use. No credential leaves the host."""

import re
from typing import Dict, Iterator, List

from scaler.host.common import Json, Process, components, flag, last, processes, small_text
from scaler.host.read.node.setup import name_servers
from scaler.host.read.services import default_environment, drop_ins, environment, text

RESOLV_CONF = "/etc/resolv.conf"
# The programs that may use a proxy, with their units.
UNITS = {"containerd": "containerd.service", "dockerd": "docker.service", "kube-apiserver": "kube-apiserver.service"}
WEBHOOK_FLAGS = (
    "authentication-token-webhook-config-file",
    "authorization-webhook-config-file",
    "audit-webhook-config-file",
)
# These name further files, which may be the kubeconfigs of webhooks.
CONFIG_FLAGS = ("authorization-config", "admission-control-config-file")
SERVER = re.compile(r"\bserver[\"']?\s*:\s*[\"']?(https?://[^\s/\"',}]+)")
NESTED_FILE = re.compile(r"\b(?:kubeConfigFile|path)[\"']?\s*:\s*[\"']?(/[^\s\"',}]+)")


def without_login(url: str) -> str:
    return re.sub(r"^(\w+://|).*@", r"\1", url)


def proxy_variables(variables: Dict[str, str]) -> Dict[str, str]:
    return {name: without_login(value) for name, value in variables.items() if name.lower().endswith("_proxy")}


def settings_in(path: str) -> str:
    """Return a YAML or JSON file without its comments."""
    return re.sub(r"(?m)(^|\s)#.*", "", small_text(path))


def webhooks(root: str, paths: List[str], depth: int = 2) -> Iterator[str]:
    """Yield the servers of the kubeconfigs at ``paths``, and of those that these files name."""
    for path in paths:
        settings = settings_in(root + path)
        yield from map(without_login, SERVER.findall(settings))
        yield from webhooks(root, NESTED_FILE.findall(settings), depth - 1) if depth else ()


def read_api_server() -> Json:
    """Read the settings of the API server that name other servers; empty if none runs."""
    running = processes(["kube-apiserver"])
    server = components(running).get("kube-apiserver") or next(iter(running), None)
    if not server:
        return {}
    # An API server in a pod has its own files.
    root = server.path + "/root"
    return {
        "oidc_issuer": flag(server.argv, "oidc-issuer-url"),
        "authentication_config": small_text(root + flag(server.argv, "authentication-config")),
        "webhooks": list(webhooks(root, [flag(server.argv, name) for name in (*WEBHOOK_FLAGS, *CONFIG_FLAGS)])),
        "etcd_servers": flag(server.argv, "etcd-servers").replace(",", " ").split(),
    }


def kubelet_resolv_conf(kubelet: Process) -> str:
    configured = re.findall(r"\bresolvConf[\"']?\s*:\s*[\"']?(/[^\s\"',}]+)", settings_in(flag(kubelet.argv, "config")))
    return flag(kubelet.argv, "resolv-conf") or last(configured) or RESOLV_CONF


def read_names(resolv_confs: List[str]) -> Json:
    search = re.findall(r"(?m)^[ \t]*(?:search|domain)[ \t]+([^#;\n]*)", "\n".join(map(small_text, resolv_confs)))
    return {
        "hosts": small_text("/etc/hosts").splitlines(),
        "name_servers": {path: name_servers(path) for path in resolv_confs},
        "search": " ".join(search).split(),
    }


def read_new(resolv_confs: List[str]) -> Json:
    """Read a host whose components do not run yet; its kubelet will use one of ``resolv_confs``."""
    default, proxies = default_environment(), {}
    for program, unit in UNITS.items():
        paths = drop_ins("system/service.d", "system/%s-.service.d" % unit.partition("-")[0], "system/%s.d" % unit)
        variables = environment([(path, text(path)) for path in paths], default)
        proxies[program] = proxy_variables({name: value for name, (value, _) in variables.items()})
    return {"proxies": proxies, **read_names([RESOLV_CONF, *resolv_confs])}


def read_running() -> Json:
    """Read a host of the cluster."""
    running = components(processes(["kubelet", *UNITS]))
    resolv_conf = kubelet_resolv_conf(running["kubelet"]) if "kubelet" in running else RESOLV_CONF
    return {
        "proxies": {program: proxy_variables(running[program].environment()) for program in UNITS.keys() & running},
        "api_server": read_api_server(),
        "resolv_conf": resolv_conf,
        **read_names([RESOLV_CONF, resolv_conf]),
    }
