"""Send plain requests to those of Google's APIs for which scaler has no SDK."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING, Any

import google.auth
from google.api_core.exceptions import from_http_response
from google.auth.transport.requests import AuthorizedSession
from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel

from scaler.clients.timeouts import scaled

if TYPE_CHECKING:
    from collections.abc import Mapping

    import requests

    from scaler.cloud.providers import DriverContext

SCOPES = ("https://www.googleapis.com/auth/cloud-platform",)
TIMEOUT_SECONDS = 60.0


class RestResponse(BaseModel):
    """A part of a response, with only the fields that scaler needs."""

    model_config = ConfigDict(frozen=True, extra="ignore", alias_generator=to_camel, populate_by_name=True)


class RestApi:
    """The API at ``service``.googleapis.com; ``prefix`` is the beginning of its paths."""

    def __init__(self, context: DriverContext, service: str, prefix: str) -> None:
        self._host = f"{service}.googleapis.com"
        self._base = (context.endpoint(service) or f"https://{self._host}") + prefix

    def send[T: RestResponse](
        self,
        kind: type[T],
        method: str,
        path: str,
        params: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | None = None,
    ) -> T:
        """Send one request, and return its response as ``kind``; raises the exceptions of Google's libraries."""
        response: requests.Response = self._session.request(  # type: ignore[no-untyped-call]
            method, self._base + path, params=params, json=body, timeout=scaled(TIMEOUT_SECONDS)
        )
        if not response.ok:
            raise from_http_response(response)  # type: ignore[no-untyped-call]
        return kind.model_validate_json(response.content)

    @cached_property
    def _session(self) -> AuthorizedSession:
        # Set only default scopes: a service account then signs its own token for this host, and no token is fetched.
        credentials, _ = google.auth.default(default_scopes=SCOPES)
        return AuthorizedSession(credentials, max_refresh_attempts=0, default_host=self._host)  # type: ignore[no-untyped-call]
