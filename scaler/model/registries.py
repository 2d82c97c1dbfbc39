"""The CA and the login of an image registry or of a mirror."""

from __future__ import annotations

import re
from typing import Annotated

from pydantic import Field, SecretStr, model_validator

from scaler.model.base import WrittenValue
from scaler.model.names import matches
from scaler.model.runtime import Registry

# config.toml imports this file, and so has no password itself.
PASSWORDS_PATH = "/etc/containerd/registry-passwords.toml"
CERTS_DIRECTORY = "/etc/containerd/certs.d"
ENVIRONMENT_LOOKUP = re.compile(
    r"""\{\{\s*lookup\(\s*["'](?:ansible\.builtin\.)?env["']\s*,\s*["'](\w+)["']\s*\)\s*\}\}\s*"""
)
_Username = Annotated[str, matches(re.compile(r"[^:\x00-\x1f]+"), "a user name without a colon")]


class RegistryAccess(WrittenValue):
    """How nodes reach one registry; ``ca`` is a file on this machine."""

    ca: str | None = Field(default=None, min_length=1)
    username: _Username | None = None
    # Never part of a journal, a plan or any other output.
    password: SecretStr | None = Field(default=None, exclude=True, repr=False)

    @property
    def password_variable(self) -> str:
        """The environment variable that has the password; empty if the inventory has the password itself."""
        lookup = ENVIRONMENT_LOOKUP.fullmatch(self.password.get_secret_value()) if self.password else None
        return lookup[1] if lookup else ""

    @model_validator(mode="after")
    def _the_login_is_complete(self) -> RegistryAccess:
        if bool(self.username) != bool(self.password):
            raise ValueError("a login needs both username and password")
        return self


# In a pool, null removes an entry of the cluster.
Registries = dict[Registry, RegistryAccess | None]


def merge_registries(of_cluster: Registries, of_pool: Registries) -> dict[str, RegistryAccess]:
    """Return the registries of a pool's nodes; the fields that the pool sets replace the cluster's."""
    merged = {}
    for name, access in (of_cluster | of_pool).items():
        if access:
            fields = {field: getattr(access, field) for field in access.model_fields_set}
            merged[name] = (of_cluster.get(name) or access).model_copy(update=fields)
    return merged


def server_of(registry: str) -> str:
    """Return the host to which containerd connects for the images of ``registry``."""
    return "registry-1.docker.io" if registry == "docker.io" else registry
