"""Find the files on a host that the CNI configuration refers to, or that pods mount."""

import hashlib
import itertools
import os
import re
import ssl
from typing import List

from scaler.host.common import MAX_CONFIG_BYTES, Json
from scaler.host.read.certificates import certificates_in, cni_files
from scaler.host.read.files import RUNTIME_FILE, package_of, text_of

# A directory with more files than this limit is treated as data, not as configuration.
MAX_FILES = 30


def files_in(top: str) -> List[str]:
    if not os.path.isdir(top):
        return [top] if os.path.isfile(top) else []
    below = (os.path.join(place, name) for place, _, names in os.walk(top) for name in names)
    paths = list(itertools.islice(below, MAX_FILES + 1))
    if len(paths) > MAX_FILES or (paths and package_of(top)):
        return [top]
    return [path for path in paths if os.path.isfile(path) and not RUNTIME_FILE.search(path)]


def describe(path: str, own_values: List[str]) -> Json:
    text = text_of(path)
    words = r"(?<![A-Za-z0-9])(%s)(?![A-Za-z0-9])" % "|".join(map(re.escape, own_values))
    return {
        "digest": hashlib.sha256(text.encode("latin-1")).hexdigest(),
        "installed": os.path.isdir(path) or len(text) == MAX_CONFIG_BYTES or text.startswith("\x7fELF"),
        "is_pem": text.startswith("-----BEGIN"),
        "has_key": "PRIVATE KEY" in text,
        "certificates": certificates_in(text)[:10],
        "has_own_values": bool(re.search(words, re.sub(r"(?s)-----BEGIN.*?-----END|[\w+/]{64,}", "", text))),
    }


def is_pair(certificate: str, key: str) -> bool:
    try:
        # Without a password, OpenSSL would prompt for that of an encrypted key.
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(certificate, key, password="")
    except OSError:
        return False
    return True


def find_pairs(files: Json) -> Json:
    """Return the path of the certificate for each PEM key that has one among ``files``."""
    pems = sorted(path for path in files if files[path]["is_pem"])
    keys = [path for path in pems if files[path]["has_key"]]
    certificates = [path for path in pems if files[path]["certificates"]]
    return {key: certificate for certificate, key in itertools.product(certificates, keys) if is_pair(certificate, key)}


def read(networks: List[str], mounts: List[str], own_values: List[str]) -> Json:
    """Describe the files without their content; ``own_values`` are the node's name and addresses."""
    named, mounted = cni_files(networks), {top: files_in(top) for top in mounts}
    paths = set(named).union(*mounted.values())
    files = {path: describe(path, own_values) for path in paths}
    return {"named": named, "mounted": mounted, "files": files, "pairs": find_pairs(files)}


def mode_of(path: str) -> str:
    """Return the mode for a copy of ``path``, without group and other access if its directory is private.

    Directories on a new host are open to all users, so they would not protect the copy.
    """
    is_open = os.stat(os.path.dirname(path)).st_mode & 0o001
    return "%04o" % (os.stat(path).st_mode & (0o777 if is_open else 0o700))


def contents(paths: List[str]) -> Json:
    return {"files": {path: {"mode": mode_of(path), "text": text_of(path)} for path in paths}}


def missing(paths: List[str]) -> Json:
    return {"paths": [path for path in paths if not os.path.exists(path)]}
