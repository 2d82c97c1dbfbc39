"""Run one program after the other, each in a fork of this process, which keeps their modules imported and compiled.

An empty line is answered with an empty line. Any other line is a request in JSON; its response is a line with the exit
status and the sizes of standard output and standard error, and then both.
"""

import contextlib
import functools
import json
import os
import select
import sys
from typing import List, NoReturn

# If scaler's machine is lost, sshd does not close the connection for hours.
IDLE_SECONDS = 60
_compile = functools.lru_cache(maxsize=None)(compile)


def serve() -> None:
    """Answer requests until standard input ends, or none comes for IDLE_SECONDS."""
    _respond(b"\n")
    while select.select([sys.stdin], [], [], IDLE_SECONDS)[0]:
        line = sys.stdin.buffer.readline()
        if not line:
            return
        _respond(_run(**json.loads(line.decode())) if line.strip() else b"\n")


def _respond(response: bytes) -> None:
    sys.stdout.buffer.write(response)
    sys.stdout.buffer.flush()


def _run(program: str, arguments: List[str], preload: int) -> bytes:
    """Run ``program`` in a fork; its first ``preload`` characters, which load modules, also run in this process."""
    # The program meets the same error, and reports it.
    with contextlib.suppress(Exception):
        exec(program[:preload], {"compile": _compile})  # noqa: S102 - scaler's own code
    out, out_writer = os.pipe()
    err, err_writer = os.pipe()
    child = os.fork()
    if not child:
        _become(program, arguments, out_writer, err_writer)
    os.close(out_writer)
    os.close(err_writer)
    outputs = _read_to_end([out, err])
    ended = os.waitpid(child, 0)[1]
    status = os.WEXITSTATUS(ended) if os.WIFEXITED(ended) else 128 + os.WTERMSIG(ended)
    return b"%d %d %d\n" % (status, *map(len, outputs)) + b"".join(outputs)


def _become(program: str, arguments: List[str], out: int, err: int) -> NoReturn:
    """Run ``program`` as ``python - ARGUMENTS`` would; an exception ends this process in the usual way."""
    for number, descriptor in enumerate((os.open(os.devnull, os.O_RDONLY), out, err)):
        os.dup2(descriptor, number)
        os.close(descriptor)
    sys.argv = arguments
    exec(program, {"__name__": "__main__", "compile": _compile})  # noqa: S102 - as above
    sys.exit()


def _read_to_end(pipes: List[int]) -> List[bytes]:
    contents = {pipe: bytearray() for pipe in pipes}
    open_pipes = list(pipes)
    while open_pipes:
        for pipe in select.select(open_pipes, [], [])[0]:
            block = os.read(pipe, 1 << 16)
            contents[pipe] += block
            if not block:
                open_pipes.remove(pipe)
                os.close(pipe)
    return [bytes(contents[pipe]) for pipe in pipes]
