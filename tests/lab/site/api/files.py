"""The files of the site's servers: programs, certificates, and the documents that they serve."""

from __future__ import annotations

import base64
import json
import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa

from tests.lab.site.api import names

PEM = serialization.Encoding.PEM
END = datetime.now(UTC) + timedelta(days=3650)


def write(directory: Path) -> None:
    directory.mkdir()
    for program in ("server.py", "name_server.py"):
        shutil.copy(Path(__file__).with_name(program), directory)
    write_certificates(directory)
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    (directory / "token").write_text(id_token(key))
    (directory / "documents.json").write_text(json.dumps(documents(key.public_key())))


def write_certificates(directory: Path) -> None:
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    served = [names.ISSUER_NAME, names.POLICY_NAME, *(f"{each}.{names.NAMESPACE}.svc" for each in names.SERVICES)]
    ca = certificate("site-ca", ca_key, x509.BasicConstraints(ca=True, path_length=0), ca_key)
    server = certificate("site", key, x509.SubjectAlternativeName(map(x509.DNSName, served)), ca_key)
    private = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    (directory / "ca.pem").write_bytes(ca)
    (directory / "server.pem").write_bytes(server + private)


def certificate(
    name: str, key: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType, ca_key: ec.EllipticCurvePrivateKey
) -> bytes:
    builder = x509.CertificateBuilder(
        issuer_name=x509.Name.from_rfc4514_string("CN=site-ca"),
        subject_name=x509.Name.from_rfc4514_string(f"CN={name}"),
        public_key=key.public_key(),
        serial_number=x509.random_serial_number(),
        not_valid_before=datetime.now(UTC) - timedelta(hours=1),
        not_valid_after=END,
    )
    return builder.add_extension(extension, critical=True).sign(ca_key, hashes.SHA256()).public_bytes(PEM)


def id_token(key: rsa.RSAPrivateKey) -> str:
    claims = {"iss": names.ISSUER, "aud": names.AUDIENCE, "sub": "alice", "exp": int(END.timestamp())}
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "site"}, claims))
    return f"{signed}.{encode(key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


def documents(key: rsa.RSAPublicKey) -> dict[str, Any]:
    """Return the response for each path."""
    modulus = encode(key.public_numbers().n.to_bytes(key.key_size // 8))
    version = f"{names.GROUP}/v1"
    resource = {"name": "greetings", "singularName": "greeting", "kind": "Greeting", "verbs": ["get"]}
    return {
        "/": {},
        "/v2/": {},
        "/.well-known/openid-configuration": {"issuer": names.ISSUER, "jwks_uri": f"{names.ISSUER}/keys"},
        "/keys": {"keys": [{"kty": "RSA", "alg": "RS256", "use": "sig", "kid": "site", "e": "AQAB", "n": modulus}]},
        f"/apis/{version}": {
            "apiVersion": "v1",
            "kind": "APIResourceList",
            "groupVersion": version,
            "resources": [resource],
        },
        f"/apis/{version}/greetings/hello": {"apiVersion": version, "kind": "Greeting", "metadata": {"name": "hello"}},
    }


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
