"""Warn of runtime settings and programs that running nodes have, and that a new host will lack.

Messages have only the names of settings and files, since any value may be a secret.
"""

from __future__ import annotations

import tomllib
from pathlib import PurePosixPath
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.errors import InputError
from scaler.inventory import role_files
from scaler.model.findings import Finding
from scaler.model.redaction.forms import redact
from scaler.model.registries import PASSWORDS_PATH
from scaler.preflight import Check, NewHost

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.model.facts import NodeSetup

# The settings of templates/containerd/config.toml.j2, and the keys that only describe a file or the host's disks.
_OWN_SETTINGS = {
    "root",
    "state",
    "version",
    "imports",
    "sandbox_image",
    "pinned_images.sandbox",
    "restrict_oom_score_adj",
    "cni.bin_dir",
    "cni.bin_dirs",
    "cni.conf_dir",
    "containerd.runtimes.runc.runtime_type",
    "containerd.runtimes.runc.options.SystemdCgroup",
}
# Versions of the configuration have the same settings under different plugins.
_CRI_PLUGINS = ("cri", "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime")
_MAX_LISTED = 12


def _check(subject: NewHost) -> Iterator[Finding]:
    """Warn of programs, containerd settings, CAs and registry logins that running nodes have and the host lacks."""
    node_by_difference: dict[tuple[str, str], str] = {}
    for name, node in subject.running.items():
        for difference in _differences(subject, node):
            node_by_difference.setdefault(difference, name)
    for (what, remedy), name in node_by_difference.items():
        yield Finding.action(
            "unlike-running-nodes", f"will lack what {name} has: {what}", fix=f"if pods need that, {remedy}"
        )


def _differences(subject: NewHost, node: NodeSetup) -> Iterator[tuple[str, str]]:
    """Yield each difference from ``node`` with its remedy."""
    new, settings, model = subject.facts.setup, subject.cluster.settings, subject.model
    programs = [name for name in node.programs if name not in new.programs and not (model and model.path_of(name))]
    if programs:
        yield f"programs for volumes or runtimes ({_listed(programs)})", "install their packages"
    if model:
        # The installer compares the files of a running node with the model, and with the new host.
        return
    planned = _planned_settings(subject)
    for path, text in node.configs.items():
        if path == PASSWORDS_PATH:
            if not any("username" in access for access in subject.variables.get("registries", {}).values()):
                yield "logins for registries", "set registries"
        elif keys := _added_settings(text, node.default_config, planned):
            mirrors = "set registry_mirrors, or " if any(key.startswith("registry.") for key in keys) else ""
            yield f"settings in {path} ({_listed(keys)})", f"{mirrors}add them to containerd_config"
    if files := [path for path in sorted(node.files) if not _will_have(subject, node, path)]:
        yield f"files for registries ({_listed(files)})", "set registries, registry_mirrors or worker_files"
    if node.has_proxy and not (new.has_proxy or settings.containerd_proxy):
        yield "a proxy for containerd", "set containerd_proxy"


def _planned_settings(subject: NewHost) -> dict[str, object]:
    """Return the settings of the config.toml that the new host gets."""
    try:
        text = role_files.render_containerd_config(subject.cluster, subject.host, master=subject.becomes != "workers")
    except InputError:
        # The check "runtime" reports it.
        return {}
    return _parse(text)


def _added_settings(text: str, default_config: str, planned: Mapping[str, object]) -> list[str]:
    """Return the keys of a configuration whose values are neither scaler's nor containerd's defaults."""
    expected = _parse(default_config)
    added = []
    for key, value in _parse(text).items():
        differs = value != expected[key] if key in expected else bool(value)
        # The inventory may choose another value on purpose, but no other directory for the files of registries.
        is_planned = key in planned and (key != "registry.config_path" or value == planned[key])
        if differs and not is_planned and key not in _OWN_SETTINGS:
            added.append(key)
    return added


def _will_have(subject: NewHost, node: NodeSetup, path: str) -> bool:
    """Return whether the new host has the file of ``node`` already, or gets an equivalent from the inventory."""
    registry = PurePosixPath(path).parent.name
    variables = subject.variables
    servers_with_ca = {name for name, access in variables.get("registries", {}).items() if "ca" in access}
    if path in variables.get("worker_files", {}) or (registry in servers_with_ca and path.endswith(".crt")):
        return True
    mirrors = variables.get("registry_mirrors", subject.cluster.settings.registry_mirrors).get(registry)
    if mirrors is None or path not in node.registry_hosts:
        return subject.facts.setup.files.get(path) == node.files[path]
    settings = _parse(node.registry_hosts[path])
    server = str(settings.pop("server", "")).rstrip("/")
    if server not in {"", f"https://{registry}", "https://registry-1.docker.io", *mirrors}:
        return False
    if registry in servers_with_ca:
        settings.pop("ca", None)
    for url in mirrors:
        if urlsplit(url).netloc in servers_with_ca:
            settings.pop(f"host.{url}.ca", None)
        settings.pop(f"host.{url}.capabilities", None)
        settings.pop(f"host.{url}.override_path", None)
        if url.startswith("http://"):
            settings.pop(f"host.{url}.skip_verify", None)
    return not any(settings.values())


def _parse(text: str) -> dict[str, object]:
    """Return the values of a TOML text by their dotted keys; those of the CRI are without the plugin's name."""
    try:
        return dict(_flatten(tomllib.loads(text), ""))
    except tomllib.TOMLDecodeError:
        return {"text that is not valid TOML": True}


def _flatten(table: Mapping[str, object], prefix: str) -> Iterator[tuple[str, object]]:
    for name, value in table.items():
        if not isinstance(value, dict):
            yield prefix + name, value
        elif prefix == "plugins." and name in _CRI_PLUGINS:
            yield from _flatten(value, "")
        else:
            yield from _flatten(value, f"{prefix}{name.rstrip('/')}.")


def _listed(names: Sequence[str]) -> str:
    more = f" and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else ""
    # A key can be a URL with a login.
    return ", ".join(map(redact, names[:_MAX_LISTED])) + more


CHECKS = [Check("running_nodes", _check, of_nodes=True)]
