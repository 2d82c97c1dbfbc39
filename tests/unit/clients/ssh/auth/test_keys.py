"""A damaged file of keys is an unusable key, and no internal error."""

from __future__ import annotations

import base64
import random
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from scaler.clients.ssh.auth import keys

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize("form", [PrivateFormat.OpenSSH, PrivateFormat.PKCS8], ids=["OpenSSH", "PKCS8"])
def test_a_damaged_key_raises_no_other_error(tmp_path: Path, form: PrivateFormat) -> None:
    key = ec.derive_private_key(7, ec.SECP256R1())
    first, *body, last = key.private_bytes(Encoding.PEM, form, NoEncryption()).splitlines()
    dice = random.Random(1)  # noqa: S311
    file = tmp_path / "key"
    for _ in range(300):
        content = bytearray(base64.b64decode(b"".join(body)))
        start = dice.randrange(len(content))
        content[start : start + dice.choice([1, 1, 9, 999])] = dice.randbytes(1)
        file.write_bytes(b"\n".join([first, base64.b64encode(content), last]))
        with suppress(keys.UnusableKeyError):
            keys.read_private(file, "passphrase")
        keys.public_half(file)
        assert keys.read_public(file) == b""
        assert keys.type_of(keys.plain(b"\0\0\0\x1cssh-rsa-cert-v01@openssh.com" + content[start:])) == "ssh-rsa"
