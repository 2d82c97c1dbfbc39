"""Certificates of servers with kubectl's verdict on each, and a server that presents them."""

from __future__ import annotations

import base64
import itertools
import json
import ssl
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING, Any, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from scaler.clients.kube import Kube, connection
from scaler.pki import bundles
from scaler.pki.certificates import CLIENT, SERVER, Pair, new_key
from tests.fakes.clock import FakeClock
from tests.servers.loopback import LoopbackServer

if TYPE_CHECKING:
    from pathlib import Path

NOW, ADDRESS = datetime.now(UTC), "127.0.0.1"
IS_CA = x509.BasicConstraints(ca=True, path_length=None)
NAMES = x509.SubjectAlternativeName([x509.IPAddress(ip_address(ADDRESS)), x509.DNSName("*.Cluster.test")])
NS_CLIENT = x509.UnrecognizedExtension(x509.ObjectIdentifier("2.16.840.1.113730.1.1"), b"\x03\x02\x07\x80")
CRITICAL = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b"\x05\x00")
ONLY_DATA_ENCIPHERMENT = x509.KeyUsage(*(bit == 3 for bit in range(9)))
# The subject and the extensions of a server's certificate. Its issuer is always called kubernetes.
STYLES: dict[str, tuple[str, list[Any]]] = {
    "ordinary": ("apiserver", []),
    "subject of the CA": ("kubernetes", []),
    "nsCertType": ("apiserver", [NS_CLIENT]),
}


def sign(
    name: str,
    issuer: Pair | None,
    *extensions: Any,
    days: tuple[int, int] = (-9, 90),
    key: Any = None,
    **signature: Any,
) -> Pair:
    key = key or new_key()
    subject = x509.Name.from_rfc4514_string(f"CN={name}")
    signer: Any = serialization.load_pem_private_key(issuer.key, None) if issuer else key
    above = bundles.certificates(issuer.certificate)[0].subject if issuer else subject
    begins, ends = (NOW + timedelta(days=each) for each in days)
    builder = x509.CertificateBuilder(above, subject, key.public_key(), x509.random_serial_number(), begins, ends)
    for each in extensions:
        builder = builder.add_extension(
            each, critical=each is CRITICAL or isinstance(each, x509.PolicyConstraints | x509.InhibitAnyPolicy)
        )
    signature.setdefault("algorithm", hashes.SHA256())
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return Pair(bundles.as_pem(builder.sign(signer, **signature)), private)


CA = sign("kubernetes", None, IS_CA, x509.SubjectKeyIdentifier(b"ca"))


class Case(NamedTuple):
    """``fault`` is a part of scaler's message; it is empty if kubectl accepts ``served`` for ``name``."""

    served: Pair
    ca: bytes
    fault: str = ""
    name: str = ADDRESS


def _cases(subject: str, quirks: list[Any]) -> dict[str, Case]:
    def issued(*more: Any, by: Pair = CA, fault: str = "", name: str = ADDRESS, **dates: Any) -> Case:
        return Case(sign(subject, by, NAMES, *quirks, *more, **dates), by.certificate, fault, name)

    def of_root(*extensions: Any, fault: str = "", **dates: Any) -> Case:
        return issued(by=sign("kubernetes", None, *extensions, **dates), fault=fault)

    def chained(root: Pair, *extensions: Any, fault: str = "", **dates: Any) -> Case:
        (leaf, key), middle, *_ = issued(by=sign("kubernetes", root, *extensions, **dates))
        return Case(Pair(leaf + middle, key), root.certificate, fault)

    def constrained(permitted: Any, excluded: Any = None, fault: str = "name constraints") -> Case:
        return of_root(IS_CA, x509.NameConstraints(permitted, excluded), fault=fault)

    root, twin, valid = sign("root", None, IS_CA), sign("kubernetes", None, IS_CA), issued()
    unknown, no_ca = "not signed by a trusted CA", "not a CA certificate"
    with_root = valid.served._replace(certificate=valid.served.certificate + CA.certificate)
    return {
        "valid": valid,
        "wildcard": issued(name="api.cluster.test"),
        "key usage bits": issued(ONLY_DATA_ENCIPHERMENT),
        "both usages": issued(x509.ExtendedKeyUsage([SERVER, CLIENT])),
        "any usage": issued(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE])),
        "other key ID": issued(x509.AuthorityKeyIdentifier(b"other", None, None)),
        "trusted leaf": valid._replace(ca=valid.served.certificate),
        "trusted intermediate": issued(by=sign("kubernetes", root, IS_CA)),
        "sent intermediate": chained(root, IS_CA),
        "two CAs with one subject": valid._replace(ca=twin.certificate + CA.certificate),
        "permitted names": constrained([x509.DNSName("test"), x509.IPAddress(ip_network("127.0.0.0/8"))], fault=""),
        "wrong CA": Case(valid.served, root.certificate, unknown),
        "wrong CA with the same subject": Case(valid.served, twin.certificate, unknown),
        "wrong CA that is sent": Case(with_root, twin.certificate, unknown),
        "other trusted leaf": Case(valid.served, issued().served.certificate, unknown),
        "self-signed": Case(sign(subject, None, NAMES, IS_CA, *quirks), CA.certificate, unknown),
        "wrong address": issued(name="127.0.0.2", fault="not for 127.0.0.2"),
        "wrong name": issued(name="a.b.cluster.test", fault="not for a.b.cluster.test"),
        "wrong name of a trusted leaf": Case(valid.served, valid.served.certificate, "not for other", "other"),
        "wrong usage": issued(x509.ExtendedKeyUsage([CLIENT]), fault="serverAuth"),
        "wrong usage of the issuer": chained(root, IS_CA, x509.ExtendedKeyUsage([CLIENT]), fault="serverAuth"),
        "expired": issued(days=(-9, -1), fault="has expired"),
        "not yet valid": issued(days=(1, 9), fault="not valid before"),
        "expired CA": of_root(IS_CA, days=(-9, -1), fault="has expired"),
        "expired intermediate": chained(root, IS_CA, days=(-9, -1), fault="has expired"),
        "trusted issuer is no CA": of_root(x509.BasicConstraints(ca=False, path_length=None), fault=no_ca),
        "sent issuer is no CA": chained(root, NAMES, fault=no_ca),
        "issuer may not sign": of_root(IS_CA, ONLY_DATA_ENCIPHERMENT, fault=no_ca),
        "long path": chained(sign("root", None, x509.BasicConstraints(ca=True, path_length=0)), IS_CA, fault="only 0"),
        "name not permitted": constrained([x509.DNSName("ster.test")]),
        "excluded address": constrained(None, [x509.IPAddress(ip_network("127.0.0.0/8"))]),
        "critical extension": issued(CRITICAL, fault="1.2.3.4"),
    }


CASES = {f"{style}, {name}": case for style, how in STYLES.items() for name, case in _cases(*how).items()}
_ONLY_ADDRESS = x509.SubjectAlternativeName([x509.IPAddress(ip_address(ADDRESS))])
CASES |= {
    "common name": Case(sign("localhost", CA), CA.certificate, "not for localhost", "localhost"),
    "common name and address": Case(
        sign("localhost", CA, _ONLY_ADDRESS), CA.certificate, "not for localhost", "localhost"
    ),
    "address as common name": Case(sign(ADDRESS, CA), CA.certificate, f"not for {ADDRESS}"),
}


def _cases_that_openssl_accepts() -> dict[str, Case]:
    def of_root(*extensions: Any, fault: str = "", key: Any = None, **signature: Any) -> Case:
        root = sign("kubernetes", None, *extensions, key=key, **signature)
        return Case(sign("apiserver", root, NAMES, **signature), root.certificate, fault)

    def chained(of_issuer: list[Any], *of_leaf: Any, fault: str = "") -> Case:
        middle = sign("middle", CA, IS_CA, *of_issuer)
        leaf = sign("apiserver", middle, NAMES, *of_leaf)
        return Case(Pair(leaf.certificate + middle.certificate, leaf.key), CA.certificate, fault)

    def policy(oid: str) -> x509.CertificatePolicies:
        return x509.CertificatePolicies([x509.PolicyInformation(x509.ObjectIdentifier(oid), None)])

    def with_salt(length: int, fault: str = "") -> Case:
        return of_root(IS_CA, key=rsa_key, rsa_padding=padding.PSS(padding.MGF1(hashes.SHA256()), length), fault=fault)

    rsa_key = rsa.generate_private_key(65537, 2048)
    explicit = x509.PolicyConstraints(0, None)
    any_policy = policy("2.5.29.32.0")
    gated = x509.ExtendedKeyUsage([x509.ObjectIdentifier("2.16.840.1.113730.4.1")])
    excluded = x509.NameConstraints(None, [x509.DNSName("api.cluster.test")])
    directory = x509.DirectoryName(x509.Name.from_rfc4514_string("CN=apiserver"))
    other_kinds = x509.NameConstraints([x509.RFC822Name("cluster.test"), directory], None)
    return {
        "CA without basic constraints": of_root(x509.KeyUsage(*(bit == 5 for bit in range(9))), fault="not a CA"),
        "nsSGC": chained([], gated, fault="serverAuth"),
        "wildcard over an excluded name": of_root(IS_CA, excluded, fault="name constraints"),
        "constraints on other kinds of names": of_root(IS_CA, other_kinds),
        "no policy": chained([explicit], fault="polic"),
        "other policy": chained([explicit, policy("1.2.3")], policy("1.2.4"), fault="polic"),
        "required policy": chained([explicit, policy("1.2.3")], policy("1.2.3")),
        "any policy": chained([explicit, any_policy, x509.InhibitAnyPolicy(0)], policy("1.2.3")),
        "inhibited any policy": chained([explicit, any_policy, x509.InhibitAnyPolicy(0)], any_policy, fault="polic"),
        "policy required further down": chained([x509.PolicyConstraints(2, 0)]),
        "policy required by the root": of_root(IS_CA, explicit),
        "P-521": of_root(IS_CA, key=ec.generate_private_key(ec.SECP521R1())),
        "secp256k1": of_root(IS_CA, key=ec.generate_private_key(ec.SECP256K1()), fault="key"),
        "brainpool": of_root(IS_CA, key=ec.generate_private_key(ec.BrainpoolP256R1()), fault="key"),
        "Ed25519": of_root(IS_CA, key=ed25519.Ed25519PrivateKey.generate(), algorithm=None),
        "Ed448": of_root(IS_CA, key=ed448.Ed448PrivateKey.generate(), algorithm=None, fault="key"),
        "SHA-224": of_root(IS_CA, algorithm=hashes.SHA224(), fault="signed with"),
        "PSS": with_salt(32),
        "PSS with a long salt": with_salt(64, "signed with"),
    }


def _lenient_cases() -> dict[str, Case]:
    """Return certificates that Go and OpenSSL read, and cryptography does not."""
    key = rsa.generate_private_key(65537, 2048)
    root = sign("kubernetes,O=aaa+O=bbb", None, IS_CA, key=key)
    # Without the CA's key, its names are of no use.
    twin = sign("kubernetes,O=aaa+O=bbb", None, IS_CA)

    def renamed(pair: Pair, organization: bytes) -> Pair:
        certificate = bundles.certificates(pair.certificate)[0]
        old = certificate.tbs_certificate_bytes
        new = old.replace(b"\x0c\x03aaa", organization)
        encoded = certificate.public_bytes(serialization.Encoding.DER).replace(old, new)
        encoded = encoded.replace(certificate.signature, key.sign(new, padding.PKCS1v15(), hashes.SHA256()))
        return Pair(ssl.DER_cert_to_PEM_cert(encoded).encode(), pair.key)

    def of_organization(organization: bytes) -> Case:
        return Case(renamed(sign("apiserver", root, NAMES), organization), renamed(root, organization).certificate)

    no_ca = x509.UnrecognizedExtension(x509.BasicConstraints.oid, bytes.fromhex("3003010100"))
    explicit = Case(sign("localhost", root, _ONLY_ADDRESS, no_ca), root.certificate)
    unsorted = of_organization(b"\x0c\x03zzz")
    mail_ca = sign("kubernetes", None, IS_CA, x509.NameConstraints([x509.RFC822Name("cluster.test")], None))

    def with_mail(address: str, fault: str = "") -> Case:
        names = x509.SubjectAlternativeName([*NAMES, x509.RFC822Name(address)])
        return Case(sign("apiserver", mail_ca, names), mail_ca.certificate, fault)

    return {
        "unsorted organizations": unsorted,
        "repeated organization": of_organization(b"\x0c\x03bbb"),
        "ampersand": of_organization(b"\x13\x03a&b"),
        "explicit default": explicit,
        "explicit default, common name": explicit._replace(name="localhost", fault="localhost"),
        "explicit default, wrong address": explicit._replace(name="127.0.0.2", fault="127.0.0.2"),
        "explicit default, wrong CA": explicit._replace(ca=twin.certificate, fault="verify failed"),
        "permitted mail address": with_mail("a@cluster.test"),
        "other mail address": with_mail("a@other.test", "subtree"),
    }


LENIENT_CASES = _lenient_cases()
CONTROLLER_CASES = CASES | _cases_that_openssl_accepts()


class Presenter(LoopbackServer):
    """A server that presents the next of ``pairs`` on each connection; ``requests`` has the paths that arrived."""

    def __init__(self, directory: Path, *pairs: Pair) -> None:
        super().__init__(_Handler)
        self.directory = directory
        self.connections = 0
        self.requests: list[str] = []
        self.present(*pairs)

    def present(self, *pairs: Pair) -> None:
        contexts = [ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) for _ in pairs]
        for context, pair in zip(contexts, pairs, strict=True):
            (self.directory / "served.pem").write_bytes(b"".join(pair))
            context.load_cert_chain(self.directory / "served.pem")
        self.contexts = itertools.cycle(contexts)

    def kubeconfig(self, case: Case, proxy: str = "") -> Path:
        cluster = {
            "server": f"https://{self.address}",
            "certificate-authority-data": base64.b64encode(case.ca).decode(),
        }
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": cluster | {"tls-server-name": case.name, "proxy-url": proxy}}],
            "users": [{"name": "u", "user": {"token": "secret"}}],
        }
        (self.directory / "config").write_text(json.dumps(config))
        return self.directory / "config"

    def finish_request(self, request: Any, client_address: Any) -> None:
        self.connections += 1
        with suppress(OSError), next(self.contexts).wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)


class _Handler(BaseHTTPRequestHandler):
    server: Presenter

    def do_GET(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append(self.path)
        if self.headers["Upgrade"]:
            frames = b"".join(b"\x82%c%s" % (len(each), each) for each in (b"\x01out", b'\x03{"status": "Success"}'))
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n" + frames)
            return
        body = b'{"gitVersion": "v1.30.0", "type": "ADDED", "object": {}}\n'
        body = b"etcd_server_quota_backend_bytes 9\n" if self.path == "/metrics" else body
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    def do_PATCH(self) -> None:
        self.do_GET()


def client(server: Presenter, case: Case, proxy: str = "") -> Kube:
    return Kube(connection.ApiConnection(server.kubeconfig(case, proxy)), FakeClock())
