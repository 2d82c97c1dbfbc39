"""Merge ``containerd_config`` into scaler's own settings of containerd.

Version 3 of config.toml has the settings of the CRI under other plugins than version 2, and containerd ignores a
setting in the wrong place. So the inventory may use either form, and each setting is moved to where the file needs it.
"""

from __future__ import annotations

import re
import tomllib
from typing import TYPE_CHECKING, Annotated, Any

from pydantic import AfterValidator, JsonValue

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

# The names of the tables around a setting, and its own name.
KeyPath = tuple[str, ...]

PATH = "/etc/containerd/config.toml"
CRI = ("plugins", "io.containerd.grpc.v1.cri")
IMAGES = ("plugins", "io.containerd.cri.v1.images")
SPLIT_VERSION = 3
_RUNTIME = ("plugins", "io.containerd.cri.v1.runtime")
_RUNTIMES = (*CRI, "containerd", "runtimes")
_RUNC_SHIM = "io.containerd.runc.v2"
_DEFAULT_ROOT = "/var/lib/containerd"
ROOT: KeyPath = ("root",)
STATE: KeyPath = ("state",)
ADDRESS: KeyPath = ("grpc", "address")
_ADDRESS_IN_VERSION_4 = ("plugins", "io.containerd.server.v1.grpc", "address")
_SNAPSHOTTER = (*CRI, "containerd", "snapshotter")
_STORAGE_DEFAULTS = {
    ROOT: _DEFAULT_ROOT,
    STATE: "/run/containerd",
    ADDRESS: "/run/containerd/containerd.sock",
    _SNAPSHOTTER: "overlayfs",
}
# The settings without which a snapshotter does not find its snapshots.
_SNAPSHOTTER_KEYS = {"root_path", "pool_name", "base_image_size"}

# The settings of version 2 that version 3 has in the plugin for images, as in containerd's own migration.
_IMAGE_KEYS: dict[KeyPath, KeyPath] = {
    ("sandbox_image",): ("pinned_images", "sandbox"),
    ("registry",): ("registry",),
    ("image_decryption",): ("image_decryption",),
    ("max_concurrent_downloads",): ("max_concurrent_downloads",),
    ("image_pull_progress_timeout",): ("image_pull_progress_timeout",),
    ("image_pull_with_sync_fs",): ("image_pull_with_sync_fs",),
    ("stats_collect_period",): ("stats_collect_period",),
    ("containerd", "snapshotter"): ("snapshotter",),
    ("containerd", "disable_snapshot_annotations"): ("disable_snapshot_annotations",),
    ("containerd", "discard_unpacked_layers"): ("discard_unpacked_layers",),
}
_UNMOVED_KEYS = (
    "disable_tcp_service",
    "stream_server_address",
    "stream_server_port",
    "stream_idle_timeout",
    "enable_tls_streaming",
    "x509_key_pair_streaming",
)
# The first prefix that matches is replaced.
_TO_VERSION_3: dict[KeyPath, KeyPath] = {
    **{CRI + old: IMAGES + new for old, new in _IMAGE_KEYS.items()},
    **{(*CRI, key): (*CRI, key) for key in _UNMOVED_KEYS},
    CRI: _RUNTIME,
}
_TO_VERSION_2 = {new: old for old, new in _TO_VERSION_3.items()}

_TOP_LEVEL_TYPES = {
    **dict.fromkeys(("root", "temp", "plugin_dir"), (str, "a path")),
    **dict.fromkeys(("version", "oom_score"), (int, "a number")),
    **dict.fromkeys(("imports", "disabled_plugins", "required_plugins"), (list, "a list")),
    **dict.fromkeys(("plugins", "proxy_plugins", "stream_processors", "timeouts"), (dict, "a mapping")),
    **dict.fromkeys(("grpc", "ttrpc", "debug", "metrics", "cgroup"), (dict, "a mapping")),
}
_REFUSED = {
    STATE: "scaler needs containerd's state in /run/containerd",
    ADDRESS: "the kubelet and scaler need containerd's usual socket",
    (*CRI, "sandbox_image"): "set pause_image",
    (*CRI, "systemd_cgroup"): "set cgroup_driver",
    (*CRI, "restrict_oom_score_adj"): "set containerd_restrict_oom_score_adj",
    (*CRI, "cni", "bin_dir"): "set cni_bin_dir",
    (*CRI, "cni", "bin_dirs"): "set cni_bin_dir",
    (*CRI, "containerd", "default_runtime"): "set default_runtime_name beside it",
    (*CRI, "containerd", "untrusted_workload_runtime"): "add a runtime with the name untrusted",
    (*CRI, "registry", "mirrors"): "set registry_mirrors",
    (*CRI, "registry", "configs"): "set registries, which keeps passwords out of plans and journals",
    (*CRI, "registry", "auths"): "set registries, which keeps passwords out of plans and journals",
}


def root_of(variables: Mapping[str, Any]) -> str:
    """Return the directory in which containerd keeps images on a host with ``variables``."""
    return variables.get("containerd_config", {}).get("root") or _DEFAULT_ROOT


def storage_settings(*configs: Mapping[str, Any]) -> dict[KeyPath, str]:
    """Return the settings by which containerd finds its containers and images; a later configuration overrides."""
    settings = dict(_STORAGE_DEFAULTS)
    for config in configs:
        for written, value in _as_version_2(config).items():
            path = ADDRESS if written == _ADDRESS_IN_VERSION_4 else written
            is_of_snapshotter = "snapshotter" in "".join(path[1:2]) and path[-1] in _SNAPSHOTTER_KEYS
            is_of_proxy = path[0] == "proxy_plugins" and path[-1] in {"type", "address"}
            if value and (path in _STORAGE_DEFAULTS or is_of_snapshotter or is_of_proxy):
                settings[path] = str(value).rstrip("/")
    return settings


def storage_change(old_text: str, new_text: str) -> str:
    """Return why a running node cannot change from one config.toml to the other; empty if it can."""
    try:
        old = storage_settings(tomllib.loads(old_text))
        new = storage_settings(tomllib.loads(new_text))
    except tomllib.TOMLDecodeError:
        return ""
    for path in (ROOT, _SNAPSHOTTER):
        before, after = old[path], new[path]
        if before != after:
            return f"containerd would lose its containers and images if its {path[-1]} changed from {before} to {after}"
    return ""


def merge(own: Mapping[str, Any], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return scaler's ``own`` configuration with the ``given`` settings; raises ValueError if they contradict it."""
    settings = _as_version_2(own)
    added = _as_version_2(_validate(dict(given)))
    added.pop(("version",), None)
    if "imports" in own:
        settings["imports",] = [*own["imports"], *added.pop(("imports",), [])]
    for path, value in added.items():
        _set_once(settings, path, value)
    _complete_runtimes(settings)

    document: dict[str, Any] = {}
    for path, value in settings.items():
        *tables, name = _in_version(path, own["version"])
        table = document
        for key in tables:
            table = table.setdefault(key, {})
        table[name] = value
    return document


def _set_once(settings: dict[KeyPath, Any], path: KeyPath, value: object) -> None:
    """Add a setting; raises ValueError if that would replace another value."""
    for other, present in settings.items():
        overlaps = _is_within(path, other) or _is_within(other, path)
        if overlaps and (other, present) != (path, value):
            instead = "; set cgroup_driver instead" if path[-1] == "SystemdCgroup" else ""
            raise ValueError(f"{dotted(other)} must keep the value that scaler sets{instead}")
    settings[path] = value


def _complete_runtimes(settings: dict[KeyPath, Any]) -> None:
    """Give each runtime runc's shim by default, and with that shim the kubelet's cgroup driver."""
    names = dict.fromkeys(path[len(_RUNTIMES)] for path in settings if _is_within(path, _RUNTIMES))
    uses_systemd = settings[*_RUNTIMES, "runc", "options", "SystemdCgroup"]
    for name in names:
        if (*_RUNTIMES, name) in settings:
            raise ValueError(f"the runtime {name} must be a mapping")
        if settings.setdefault((*_RUNTIMES, name, "runtime_type"), _RUNC_SHIM) == _RUNC_SHIM:
            _set_once(settings, (*_RUNTIMES, name, "options", "SystemdCgroup"), uses_systemd)
    default = str(settings.get((*CRI, "containerd", "default_runtime_name"), "runc"))
    if default not in names:
        raise ValueError(f"default_runtime_name {default} is not among the runtimes ({', '.join(names)})")


def _as_version_2(config: Mapping[str, Any]) -> dict[KeyPath, Any]:
    """Return the settings by their paths in version 2; a later one replaces an earlier one, and null removes it."""
    settings: dict[KeyPath, Any] = {}
    for written, value in _flatten(config):
        path = _move(written, _TO_VERSION_2)
        settings = {other: kept for other, kept in settings.items() if not _is_within(other, path)}
        if value is not None:
            settings[path] = value
    return settings


def _in_version(path: KeyPath, version: int) -> KeyPath:
    is_split = version >= SPLIT_VERSION
    if path[:-2] == _RUNTIMES and path[-1] in {"sandboxer", "sandbox_mode"}:
        path = (*path[:-1], "sandboxer" if is_split else "sandbox_mode")
    if is_split:
        return _move(path, _TO_VERSION_3)
    if _is_within(path, IMAGES):
        raise ValueError(f"{dotted(path)} needs a containerd_version of 2.0 or newer")
    return path


def _move(path: KeyPath, moves: Mapping[KeyPath, KeyPath]) -> KeyPath:
    for old, new in moves.items():
        if _is_within(path, old):
            return new + path[len(old) :]
    return path


def _flatten(table: Mapping[str, Any], path: KeyPath = ()) -> Iterator[tuple[KeyPath, Any]]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from _flatten(value, (*path, key))
        else:
            yield (*path, key), value


def _is_within(path: KeyPath, table: KeyPath) -> bool:
    return path[: len(table)] == table


def dotted(path: KeyPath) -> str:
    """Return the name of a setting as TOML writes it."""
    return ".".join(f'"{key}"' if "." in key else key for key in path)


def _validate(config: dict[str, Any]) -> dict[str, Any]:
    """Return ``config``; raises ValueError for a setting that is wrong on every host."""
    for path, value in _flatten(config):
        if problem := _problem(_move(path, _TO_VERSION_2), value):
            raise ValueError(f"{dotted(path)} {problem}")
    for key, (wanted, description) in _TOP_LEVEL_TYPES.items():
        if config.get(key) is not None and not isinstance(config[key], wanted):
            raise ValueError(f"{key} must be {description}")
    if not re.fullmatch(r"(/[-\w.]+)+/?", config.get("root") or _DEFAULT_ROOT):
        raise ValueError("root must be an absolute path, like /data/containerd")
    if any("cri" in str(plugin).split(".") for plugin in config.get("disabled_plugins") or ()):
        raise ValueError("disabled_plugins has the CRI, which the kubelet needs")
    return config


def _problem(path: KeyPath, value: object) -> str:
    for refused, instead in _REFUSED.items():
        if _is_within(path, refused):
            return f"cannot be set here: {instead}"
    if path[0] not in _TOP_LEVEL_TYPES:
        return f"is unknown to containerd, whose top-level keys are {', '.join(sorted(_TOP_LEVEL_TYPES))}"
    if path[0] == "plugins" and path[1:] and not re.fullmatch(r"io\.containerd\.[-\w.]+", path[1]):
        return f"needs the full name of its plugin, like {CRI[1]}"
    plugin = "".join(path[1:2])
    continues_name = plugin.startswith(tuple(f"{name}." for _, name in (CRI, IMAGES, _RUNTIME)))
    if continues_name or (_is_within(path, CRI) and "." in "".join(path[2:4])):
        return "has a key with dots: write a mapping for each table below the plugin"
    if isinstance(value, list) and None in value:
        return "has an empty entry"
    return ""


ContainerdConfig = Annotated[dict[str, JsonValue], AfterValidator(_validate)]
