"""Zstandard by the system's libzstd, where there is one: it unpacks binaries in less than half the time of zlib.

This also runs on the controller.
A file is a series of frames, each after its length in four bytes.
"""

from functools import lru_cache
from typing import Any, BinaryIO, Iterator

FRAME = 4 << 20
_LEVEL = 9
_QUICK_LEVEL = 1
_LENGTH = 4


@lru_cache(maxsize=1)
def library() -> Any:
    """Return libzstd; None if it cannot be loaded."""
    try:
        import ctypes  # noqa: PLC0415

        found: Any = ctypes.CDLL("libzstd.so.1")
    except (ImportError, OSError):
        return None
    buffers = [ctypes.c_void_p, ctypes.c_size_t] * 2
    found.ZSTD_compress.argtypes, found.ZSTD_decompress.argtypes = [*buffers, ctypes.c_int], buffers
    found.ZSTD_compress.restype = found.ZSTD_decompress.restype = ctypes.c_size_t
    found.new_buffer = ctypes.create_string_buffer
    return found


def compress(block: bytes, *, quick: bool = False) -> bytes:
    """Return the frame of at most FRAME bytes, with its length."""
    out = library().new_buffer(2 * FRAME)
    size: int = library().ZSTD_compress(out, len(out), block, len(block), _QUICK_LEVEL if quick else _LEVEL)
    # The codes of errors are the largest numbers.
    if size > len(out):
        raise MemoryError("libzstd cannot compress")
    return size.to_bytes(_LENGTH, "big") + bytes(memoryview(out)[:size])


def decompress(source: BinaryIO, size: int) -> Iterator[memoryview]:
    """Yield the content of the next ``size`` bytes, up to any damage; each block is valid only until the next one."""
    out = library().new_buffer(FRAME)
    while size > 0:
        frame = source.read(min(int.from_bytes(source.read(_LENGTH), "big"), 2 * FRAME))
        length = library().ZSTD_decompress(out, FRAME, frame, len(frame))
        if not frame or length > FRAME:
            return
        yield memoryview(out)[:length]
        size -= _LENGTH + len(frame)
