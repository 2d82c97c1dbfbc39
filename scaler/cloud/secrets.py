"""Learn the secrets that a cloud, or a hook, may quote in an error, so that all output and journals hide them."""

from __future__ import annotations

import base64
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.model.redaction.forms import is_password_name
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Mapping

_SDK_VARIABLES = ("ALIBABA_CLOUD_", "AWS_", "AZURE_", "TENCENTCLOUD_")
# A cloud that refuses a signature quotes the signed headers, with the token of temporary credentials.
_QUOTED_TOKEN = re.compile(r"(?i:x-(?:acs|amz)-security-token|x-tc-token): ?([\w+/=.%-]+)")


def learn_credentials(environment: Mapping[str, str]) -> None:
    """Remember the keys, passwords and tokens that the SDKs take from the ``environment``."""
    for name, value in environment.items():
        if name.startswith(_SDK_VARIABLES) and is_password_name(name):
            SECRETS.add(value, name)


def learn_quoted_tokens(message: str) -> None:
    """Remember the tokens in a cloud's ``message``; an SDK gets those of a role or a profile by itself."""
    for token in _QUOTED_TOKEN.findall(message):
        SECRETS.add(token)


def learn_user_data(*scripts: str | None) -> None:
    """Remember the ``scripts`` that new machines run, which are plain or in Base64, in both forms."""
    for script in filter(None, scripts):
        plain = script
        with suppress(ValueError):
            plain = base64.b64decode(script, validate=True).decode()
        SECRETS.add(plain)
        SECRETS.add(base64.b64encode(plain.encode()).decode())
        SECRETS.learn_file(plain.encode(), is_encrypted=False)
