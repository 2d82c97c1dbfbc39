"""The servers that the components of a host connect to."""

from __future__ import annotations

import yaml
from pydantic import BaseModel, Field

from scaler.model.base import Value


class _Issuer(BaseModel):
    url: str
    discovery_url: str = Field(default="", alias="discoveryURL")


class _Authenticator(BaseModel):
    issuer: _Issuer


class _AuthenticationConfig(BaseModel):
    jwt: list[_Authenticator] | None = None


class ApiServerSettings(Value):
    """The settings of an API server that name other servers; ``authentication_config`` is the text of that file."""

    oidc_issuer: str = ""
    authentication_config: str = ""

    @property
    def issuers(self) -> list[str]:
        """Return the URLs from which the API server loads its OIDC issuers."""
        try:
            config = _AuthenticationConfig.model_validate(yaml.safe_load(self.authentication_config) or {})
        except (yaml.YAMLError, ValueError):
            # The API server does not load such a file either.
            config = _AuthenticationConfig()
        urls = [each.issuer.discovery_url or each.issuer.url for each in config.jwt or ()]
        return list(filter(None, [self.oidc_issuer, *urls]))
