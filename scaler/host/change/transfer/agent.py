"""Receive and serve files for one run of scaler; it ends when its standard input does.

Each request is a line of JSON that names a method of Agent; each response is a line of JSON too. A file is named by the
SHA-256 of its content; a compressed one has that name and a suffix.
"""

import contextlib
import glob
import hashlib
import http.client
import itertools
import json
import os
import shutil
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from typing import Any, BinaryIO, Dict, Iterable, Iterator, List

from scaler.host.change.files import StagedFile
from scaler.host.change.transfer.server import FileServer
from scaler.host.common import RECORDS, Json, digest, read_text
from scaler.host.timeouts import scaled

_BLOCK = 1 << 20
# For a connection, and for each answer of a source.
SOURCE_SECONDS = 5
# The installation needs space too.
_KEEP_FREE = 512 << 20
_ERRORS = (OSError, ValueError, http.client.HTTPException)


def run(files: List[Json], directory: str, cache: str, *, flush: bool = False) -> Json:
    """Report which of ``files`` this host has, then answer requests; new files go below ``directory``.

    With ``flush`` they are flushed piece by piece: an etcd member would wait while the kernel writes them all at once.
    """
    # The files may not be on the disk, so they count only until the next boot.
    agent = Agent(os.path.join(directory, read_text("/proc/sys/kernel/random/boot_id").strip()), flush=flush)
    agent.find(files, cache)
    agent.respond("", zstd=bool(glob.glob("/usr/lib64/libzstd.so.1") + glob.glob("/usr/lib/*/libzstd.so.1")))
    for line in iter(sys.stdin.buffer.readline, b""):
        request = json.loads(line.decode())
        try:
            getattr(agent, request.pop("do"))(**request)
        except _ERRORS as e:
            agent.respond(str(getattr(e, "reason", e)) or type(e).__name__)
        else:
            agent.respond("")
    return {}


class Agent:
    """The verified files of this host: their ``paths`` by name."""

    def __init__(self, directory: str, *, flush: bool) -> None:
        self.directory, self.flush = directory, flush
        self.paths: Dict[str, str] = {}

    def respond(self, error: str, **more: object) -> None:
        """End a request, with the size of each file."""
        _print(error=error, sizes={name: _size(path) for name, path in self.paths.items()}, **more)

    def find(self, files: List[Json], cache: str) -> None:
        """Search ``cache``, each file's destination, the files that scaler installed, and those that it has sent."""
        wanted, sizes = {file["digest"] for file in files}, {file["size"] for file in files} - {0}
        places = {os.path.join(cache, name) for name in wanted} | {file["dest"] for file in files}
        places |= {path for path in _installed() if _size(path) in sizes}
        paths = [path for path in places if os.path.isfile(path)]
        with ThreadPoolExecutor(4) as pool:
            self.paths = {name: path for path, name in zip(paths, pool.map(digest, paths)) if name in wanted}
        for path in glob.glob(glob.escape(self.directory) + "/*"):
            if os.path.basename(path).partition(".")[0] in wanted:
                self.paths[os.path.basename(path)] = path

    def download(self, files: List[Json], address: str) -> None:
        """Download ``files``, up to the first error; with this host's ``address``, from there and without a proxy."""
        direct = [urllib.request.ProxyHandler({}), _FromAddress(address)] if address else []
        opener = urllib.request.build_opener(*direct)
        for file in files:
            with opener.open(file["url"], timeout=scaled(SOURCE_SECONDS)) as response:
                self._store(file, _blocks(response, file["size"]))

    def receive(self, files: List[Json]) -> None:
        """Read ``files`` from standard input, also after an error: the next request follows them."""
        contents = [_blocks(sys.stdin.buffer, file["size"]) for file in files]
        try:
            for file, blocks in zip(files, contents):
                self._store(file, blocks)
        finally:
            for _ in itertools.chain(*contents):
                pass

    def serve(self, address: str, port: int, clients: List[str]) -> None:
        """Offer the files to ``clients``, and end this process afterwards."""
        server = FileServer(address, port, clients, self.paths)
        self.respond("")
        server.serve_while_open(sys.stdin.buffer)
        os._exit(0)

    def _store(self, file: Json, blocks: Iterable[bytes]) -> None:
        """Write a file, which gets its name only if it has the right SHA-256."""
        os.makedirs(self.directory, mode=0o700, exist_ok=True)
        if shutil.disk_usage(self.directory).free < file["size"] + _KEEP_FREE:
            raise OSError("too little space is free in " + os.path.dirname(self.directory))
        path = os.path.join(self.directory, file["name"])
        found, size = hashlib.sha256(), 0
        with StagedFile(path) as staged:
            # Not staged.fill: it always flushes, and these files count only until the next boot.
            with open(staged.temporary, "wb") as out:
                for block in blocks:
                    found.update(block)
                    size += out.write(block)
                    if self.flush:
                        os.fdatasync(out.fileno())
                    _print(bytes=len(block))
            if size < file["size"]:
                raise OSError("the transfer ended after %d of %d bytes" % (size, file["size"]))
            if found.hexdigest() != file["sha256"]:
                raise ValueError("SHA-256 %s arrived, %s is expected" % (found.hexdigest(), file["sha256"]))
            staged.rename()
        self.paths[file["name"]] = path


class _FromAddress(urllib.request.HTTPHandler):
    """Connect from the address that the server knows: a host may have several."""

    def __init__(self, address: str) -> None:
        super().__init__()
        self.address = address

    def http_open(self, req: urllib.request.Request) -> http.client.HTTPResponse:
        return self.do_open(http.client.HTTPConnection, req, source_address=(self.address, 0))


def _installed() -> Iterator[str]:
    """Yield the paths in scaler's receipts."""
    for path in glob.glob(RECORDS + "/*.json"):
        with contextlib.suppress(ValueError, KeyError, TypeError):
            yield from json.loads(read_text(path))["files"]


def _size(path: str) -> int:
    try:
        return os.path.getsize(path)
    except OSError:
        return 0


def _blocks(source: BinaryIO, size: int) -> Iterator[bytes]:
    """Yield at most ``size`` bytes of ``source``."""
    while size > 0:
        block = source.read(min(size, _BLOCK))
        if not block:
            return
        size -= len(block)
        yield block


def _print(**response: Any) -> None:
    sys.stdout.write(json.dumps(response) + "\n")
    sys.stdout.flush()
