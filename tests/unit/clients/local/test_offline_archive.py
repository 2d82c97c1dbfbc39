"""The reader of offline archives returns exactly what was written, or refuses the archive."""

from __future__ import annotations

import hashlib
import io
import tarfile
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.clients.local.offline_archive import INDEX, ArchiveReader, pack
from scaler.errors import IntegrityError
from scaler.model.imported_images import ImportedImage, among

PATHS = st.sampled_from([f"etcd/v3.6.1/linux-amd64/{'e' * length}" for length in (1, 75, 76, 77, 200)])
CONTENTS = st.binary() | st.sampled_from([bytes(512), bytes(1024), b"x" * 513])
FILES = st.dictionaries(PATHS, CONTENTS, max_size=3)


def write(files: dict[str, bytes]) -> bytes:
    digests = {path: hashlib.sha256(content).hexdigest() for path, content in files.items()}
    with TemporaryDirectory() as directory:
        sources = {path: Path(directory, digest) for path, digest in digests.items()}
        for path, source in sources.items():
            source.write_bytes(files[path])
        return b"".join(pack(sources, digests))


def read(archive: bytes) -> dict[str, bytes]:
    reader = ArchiveReader(io.BytesIO(archive), "prod.tar")
    files = dict.fromkeys(reader.entries, b"")
    for path, block in reader.blocks():
        files[path] += block
    assert reader.sha256 == hashlib.sha256(archive).hexdigest()
    return files


@given(FILES)
def test_scaler_and_tar_read_what_was_written(files: dict[str, bytes]) -> None:
    archive = write(files)
    assert read(archive) == files
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        assert tar.getnames() == [INDEX, *sorted(files)]


@given(FILES, st.data())
def test_every_truncated_archive_is_refused(files: dict[str, bytes], data: st.DataObject) -> None:
    archive = write(files)
    lengths = st.integers(0, len(archive) - 1) | st.sampled_from(range(0, len(archive), 512))
    with pytest.raises(IntegrityError):
        read(archive[: data.draw(lengths)])


@given(FILES, st.data())
def test_a_changed_byte_is_refused_or_only_ends_a_checksum(files: dict[str, bytes], data: st.DataObject) -> None:
    archive = bytearray(write(files))
    offset = data.draw(st.sampled_from(range(len(archive))))
    archive[offset] ^= data.draw(st.integers(1, 255))
    try:
        found = read(bytes(archive))
    except IntegrityError:
        return
    assert found == files
    assert offset % 512 in range(148, 156)


@given(
    st.sampled_from(["docker.io", "127.0.0.1:5000", "a-b.example.com"]),
    st.sampled_from(["library/busybox", "a.b/c__d/e--f"]),
    st.from_regex(r":[a_A1][-._a]{0,6}|@sha256:0{64}", fullmatch=True),
)
def test_the_path_of_an_image_has_its_whole_name(registry: str, repository: str, reference: str) -> None:
    image = ImportedImage(f"{registry}/{repository}{reference}", "0" * 64)
    assert among([image.path("arm64")]) == {image.name: image}
