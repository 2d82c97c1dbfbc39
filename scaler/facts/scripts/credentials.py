"""Runs on a host by its own Python (3.6 and later, standard library only): kubeconfigs, keys and certificates, as JSON.

It reads, it changes nothing. Its one argument is JSON: the ``places`` to search, directories or patterns of them, and
``files``. Keys, tokens and passwords do not leave the host.
"""

import glob
import json
import os
import re
import sys

LARGEST = 1 << 20
# Data of pods, and what kubectl and pip keep.
SKIPPED = ("pods", "plugins", "cache", "http-cache", "volumes")
KUBECONFIG = re.compile(r"kind[\"']?\s*:\s*[\"']?Config\b")
PEM = re.compile(r"-----BEGIN [A-Z ]*(?:CERTIFICATE|PRIVATE KEY)-----")
KEY = re.compile(r"(-----BEGIN [A-Z ]*PRIVATE KEY-----).*?(-----END|\Z)", re.DOTALL)
SECRET = re.compile(r"((?:key-data|token|secret|password|value)[\"']?\s*:\s*)(\"[^\"]*\"|'[^']*'|[^\s,}]+)")


def text_of(path):
    try:
        if not os.path.isfile(path) or os.path.getsize(path) > LARGEST:
            return ""
        with open(path, "rb") as file:
            return file.read().decode("utf-8")
    except (OSError, UnicodeDecodeError):
        return ""


def paths(request):
    """Yield every requested file, and those below the places."""
    for path in request["files"]:
        yield path
    for top in [found for pattern in request["places"] for found in sorted(glob.glob(pattern))]:
        for place, names, files in os.walk(top):
            names[:] = [name for name in names if name not in SKIPPED]
            for name in files:
                yield os.path.join(place, name)


def main():
    found = {}
    for path in paths(json.loads(sys.argv[1])):
        text = text_of(path)
        if PEM.search(text) or KUBECONFIG.search(text):
            found[path] = SECRET.sub(r"\1hidden", KEY.sub(r"\1hidden\2", text))
    print(json.dumps({"files": found}))


main()
