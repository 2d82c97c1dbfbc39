"""Walk the single values in an inventory's variables, each with the name that says what it is."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.model.redaction import forms

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

# Names, addresses, versions and paths identify what a run changes. They stay readable if their file is encrypted.
_PUBLIC = re.compile(
    r"cluster_(name|dns|domain)|kind|(kubernetes|etcd|containerd|runc|cni_plugins)_version|kubernetes_arch"
    r"|api_endpoint|vip|(node_)?pod_cidr|service_cidr|coredns_(image|forward)|images"
    r"|ansible_(ssh_)?(host|port|private_key_file)|ansible_(python_interpreter|(become|sudo)_exe)|ssh_jump"
    r"|ip|node_ip6?|node_name|k8s_nodename|pool|failure_domain|(node_)?(labels|taints)|worker_backends"
    r"|cni|cni_routing|cgroup_driver|kube_proxy_mode|loadbalancer|runtime_source|installer|power|operating_system"
    r"|(pki|bin|cni_bin|bird)_dir|(worker|etcd|kube_apiserver|overwrite)_files|network_manifests|worker_model"
    r"|admin_kubeconfig|binaries_manifest|known_hosts|installer_inventory|etcd_client"
)
_PUBLIC_FIELDS = {("hooks", "name"), ("hooks", "at"), ("registries", "ca")}
_ASSIGNMENT = re.compile(r"""(["']?)(-*([A-Za-z_][\w.-]*)(?: ?= ?|: ))([^=].*?)\1\s*""", re.DOTALL)


class SingleValue(NamedTuple):
    """A text or a number, with the keys that lead to it. In a command, an option is the key of the next word."""

    keys: tuple[str, ...]
    value: str | int

    @property
    def is_public(self) -> bool:
        """Whether the value is never a secret."""
        return bool(_PUBLIC.fullmatch(self.keys[0])) or (self.keys[0], self.keys[-1]) in _PUBLIC_FIELDS

    @property
    def whole(self) -> tuple[str, str]:
        """The last key and the value."""
        return self.keys[-1].lstrip("-"), str(self.value).strip()

    @property
    def setting(self) -> tuple[str, str]:
        """Both parts of a text like NAME=VALUE or --flag=VALUE; otherwise the ``whole``."""
        found = _ASSIGNMENT.fullmatch(str(self.value))
        return (found[3], found[4]) if found else self.whole

    @property
    def named_secret(self) -> str:
        """The part of the value that a name marks as a secret; empty if there is none."""
        is_header = any(key.lower().endswith(("header", "headers")) for key in self.keys)
        for name, text in (self.whole, self.setting):
            if (is_header or forms.is_secret_name(name)) and not forms.is_harmless(name, text):
                return text
        return ""

    @property
    def unknown_environment(self) -> str:
        """The value of an environment's variable that scaler does not know; empty for anything else."""
        name, text = self.setting
        is_environment = self.keys[-1].endswith("_environment") or self.keys[-1] == "env"
        is_known = forms.is_plain_variable(name) or forms.is_harmless(name, text)
        return text if is_environment and not is_known else ""


def replace_leaves(variables: Mapping[str, Any], replace: Callable[[SingleValue], object]) -> dict[str, Any]:
    """Return a copy of ``variables`` with the result of ``replace`` for each text and number."""
    return {name: _replace((str(name),), value, replace) for name, value in variables.items()}


def leaves(variables: Mapping[str, Any]) -> list[SingleValue]:
    """Return each text and number in ``variables``."""
    found: list[SingleValue] = []
    replace_leaves(variables, found.append)
    return found


def _replace(keys: tuple[str, ...], value: object, replace: Callable[[SingleValue], object]) -> object:
    if isinstance(value, dict):
        is_pool = keys[:-1] == ("pools",)
        parents = () if is_pool else keys
        return {key: _replace((*parents, str(key)), item, replace) for key, item in value.items()}
    if isinstance(value, list | tuple):
        items = []
        for previous, item in zip(("", *value), value, strict=False):
            follows_option = re.fullmatch(r"-[\w-]+", str(previous)) and not str(item).startswith("--")
            items.append(_replace((*keys, str(previous)) if follows_option else keys, item, replace))
        return items
    if isinstance(value, str | int) and not isinstance(value, bool):
        return replace(SingleValue(keys, value))
    return value
