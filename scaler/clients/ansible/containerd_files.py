"""Write containerd's TOML files: config.toml with ``containerd_config``, and the file with the registries' logins."""

from __future__ import annotations

import base64
import json
import tomllib
from typing import TYPE_CHECKING, Any

from scaler.errors import InputError
from scaler.model import containerd_config
from scaler.model.registries import server_of

if TYPE_CHECKING:
    from collections.abc import Mapping


def with_settings(text: str, settings: Mapping[str, Any]) -> str:
    """Return the config.toml ``text`` with ``settings``; raises InputError if they contradict it."""
    if not settings:
        return text
    # This converts Ansible's own types to plain ones.
    plain = json.loads(json.dumps(settings))
    try:
        return _as_toml(containerd_config.merge(tomllib.loads(text), plain))
    except ValueError as error:
        raise InputError(f"containerd_config: {error}", hint="correct it in the inventory") from error


def logins_file(config_text: str, registries: Mapping[str, Any]) -> str:
    """Return the file with the logins of ``registries``, for the config.toml ``config_text`` to import.

    Unlike a header in hosts.toml, these logins also get tokens before containerd 2.1. Unlike the kubelet's
    config.json, they apply to mirrors and to the pause image.
    """
    config = tomllib.loads(config_text)
    if config["version"] >= containerd_config.SPLIT_VERSION:
        _, plugin = containerd_config.IMAGES
        settings: dict[str, Any] = {}
    else:
        # In containerd 1, an imported file replaces all settings of a plugin.
        _, plugin = containerd_config.CRI
        settings = config["plugins"][plugin]
    logins = encode_logins(registries)
    registry = settings.setdefault("registry", {})
    registry["configs"] = {server: {"auth": {"auth": login}} for server, login in logins.items()}
    return _as_toml({"version": config["version"], "plugins": {plugin: settings}})


def encode_logins(registries: Mapping[str, Any]) -> dict[str, str]:
    """Return USER:PASSWORD in Base64, by the server of each registry that has a login."""
    logins = {}
    for name, access in registries.items():
        if access and access.get("username"):
            # A password from "echo | ansible-vault encrypt_string" ends with a line break.
            login = f"{access['username']}:{access['password']}".rstrip("\r\n")
            logins[server_of(name)] = base64.b64encode(login.encode(errors="surrogateescape")).decode()
    return logins


def _as_toml(document: Mapping[str, Any]) -> str:
    import tomlkit  # noqa: PLC0415 - most inventories do not need it

    # Sorted, so that another order in the inventory restarts nothing.
    return tomlkit.dumps(document, sort_keys=True)
