"""Runs on a host by its own Python (3.6 and later, standard library only): its name and a mark of each file, as JSON.

It only reads. Its arguments are the files and directories to search. Equal files have equal marks. The content of a
file that only root may read has no part in its mark.
"""

import json
import os
import socket
import stat
import sys
import zlib

LARGEST = 1 << 16


def paths(top):
    yield top
    for place, _, names in os.walk(top):
        for name in names:
            yield os.path.join(place, name)


def mark(path, status):
    if stat.S_ISLNK(status.st_mode):
        return os.readlink(path)
    if not status.st_mode & stat.S_IROTH:
        return "private"
    with open(path, "rb") as file:
        return "%d %x" % (status.st_size, zlib.crc32(file.read(LARGEST)))


def main():
    found = []
    for path in {path for top in sys.argv[1:] for path in paths(top)}:
        try:
            status = os.lstat(path)
            if stat.S_ISREG(status.st_mode) or stat.S_ISLNK(status.st_mode):
                found.append((-status.st_mtime, path, mark(path, status)))
        except OSError:
            continue
    # What was changed last comes first. A name that is not UTF-8 is written with escapes.
    files = {ascii(path)[1:-1]: ascii(value) for _, path, value in sorted(found)}
    print(json.dumps({"hostname": socket.gethostname(), "files": files}))


if __name__ == "__main__":
    main()
