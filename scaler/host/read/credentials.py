"""Read a host's kubeconfigs, keys and certificates. Keys, tokens and passwords do not leave the host."""

import contextlib
import glob
import os
import re
from typing import Iterator, List

from scaler.host.common import (
    SKIPPED_DIRECTORIES,
    Json,
    small_file,
)
from scaler.host.read.certificates import cni_files

KUBECONFIG = re.compile(r"kind[\"']?\s*:\s*[\"']?Config\b")
PEM = re.compile(r"-----BEGIN [A-Z ]*(?:CERTIFICATE|PRIVATE KEY)-----")
KEY = re.compile(r"(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END|\Z)", re.DOTALL)
MASKED_FIELD = r"(?:key-data|token|secret|password|value)[\"']?\s*:"
SECRET = re.compile("(" + MASKED_FIELD + r"\s*)(\"[^\"]*\"|'[^']*'|[^\s,}]+)")
# A YAML value that continues on lines with more indentation than its key, as after "client-key-data: >-".
LONG_SECRET = re.compile(r"^(( *)[\w\"'-]*" + MASKED_FIELD + r").*(?:\n(?:[ \r]*\n)*\2 +\S.*)+", re.MULTILINE)


def paths(files: List[str], places: List[str]) -> Iterator[str]:
    """Yield ``files``, then all files below the directories that match the glob patterns ``places``."""
    yield from files
    for top in [found for pattern in places for found in sorted(glob.glob(pattern))]:
        for place, directories, names in os.walk(top):
            directories[:] = [name for name in directories if name not in SKIPPED_DIRECTORIES]
            for name in names:
                yield os.path.join(place, name)


def read(files: List[str], places: List[str]) -> Json:
    """Return the kubeconfigs and PEM files among ``files`` and below ``places``, with their secrets masked."""
    found, of_network = {}, cni_files([place for place in places if place.endswith("/cni/net.d")])
    for path in paths(files + of_network, places):
        with contextlib.suppress(UnicodeDecodeError):
            text = small_file(path).decode()
            if PEM.search(text) or KUBECONFIG.search(text):
                found[path] = SECRET.sub(r"\1hidden", LONG_SECRET.sub(r"\1 hidden", KEY.sub(r"\1hidden\2", text)))
    return {"files": found, "of_network": of_network}
