"""scaler offline import, the plan of an export, and what inventory check misses offline."""

from __future__ import annotations

import codecs
import gzip
import hashlib
import io
import json
import lzma
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from typer.testing import CliRunner

from scaler.access import trust
from scaler.cli.main import app
from scaler.errors import InputError
from scaler.install.binaries import worker_binaries
from scaler.install.reference.binaries import directory
from scaler.install.reference.images import from_offline_import
from scaler.lab.images import docker_archive
from scaler.model.imported_images import ImportedImage
from scaler.model.versions import facts, newest_row
from scaler.offline import importing, packages
from scaler.preflight import probe
from scaler.session import session
from scaler.session.session import read_cluster, store_of
from tests.messages import naming

KUBELET = "kubernetes/v1.36.8/linux-amd64/kubelet"
PAUSE = ImportedImage("registry.k8s.io/pause:3.9", "a" * 64)
FILES = {PAUSE.path("amd64"): b"pause", KUBELET: b"kubelet"}
INCOMPLETE = 4
REFUSED = 8
MANIFEST = Path("prod/binaries.sha256")
STORE = Path("cache/store")


def scaler(line: str, code: int = 0) -> Any:
    done = CliRunner().invoke(app, [*line.split(), "--cluster=./prod", "--output=json"])
    assert done.exit_code == code, done.output
    return json.loads(done.stdout)["error" if code else "data"]


def printed(line: str, code: int = 0) -> str:
    done = CliRunner().invoke(app, [*line.split(), "--cluster=./prod"])
    assert done.exit_code == code, done.output
    return done.stdout


@pytest.fixture(autouse=True)
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path / "cache"))
    # Without their SSH keys, these hosts are never contacted.
    line = "inventory new ./prod --masters 192.0.2.11 --workers 192.0.2.21 --set kubernetes_version=1.36.8"
    done = CliRunner().invoke(app, [*line.split(), f"--set=pause_image={PAUSE.name}"])
    assert done.exit_code == 0, done.output


def add_variables(text: str) -> None:
    with Path("prod/group_vars/all.yml").open("a") as file:
        file.write(text + "\n")


def member(name: str, content: bytes = b"", kind: bytes = tarfile.REGTYPE) -> bytes:
    header = tarfile.TarInfo(name)
    header.size = len(content)
    header.type = kind
    return header.tobuf(tarfile.GNU_FORMAT) + content + bytes(-len(content) % 512)


def archive(files: dict[str, bytes], *, members: bytes | None = None, more: bytes = b"", version: int = 1) -> bytes:
    entries = {path: {"sha256": hashlib.sha256(data).hexdigest(), "size": len(data)} for path, data in files.items()}
    index = member("scaler-offline.json", json.dumps({"version": version, "files": entries}).encode())
    if members is None:
        members = b"".join(member(path, data) for path, data in files.items())
    return index + members + more + bytes(1024)


def all_files() -> dict[Path, object]:
    return {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}


def run_import(content: bytes) -> Any:
    Path("prod.tar").write_bytes(content)
    return scaler(f"offline import prod.tar --sha256 {hashlib.sha256(content).hexdigest()}")


def refusal(content: bytes, options: str = "", code: int = REFUSED) -> str:
    Path("prod.tar").write_bytes(content)
    before = all_files()
    error = scaler(f"offline import prod.tar {options}", code)
    assert all_files() == before
    return str(error["message"])


def test_new_nodes_get_what_was_imported() -> None:
    assert run_import(archive(FILES))["added"] == list(FILES)
    cluster = read_cluster("./prod")
    store = store_of(cluster)
    found = filter(None, map(store.here, worker_binaries(cluster.settings)))
    assert [path.read_bytes() for path in found] == [b"kubelet", b"pause"]
    assert os.access(STORE / KUBELET, os.X_OK)
    for_adopted = from_offline_import(store, cluster.settings, {})
    assert (directory() / for_adopted[PAUSE.name]).read_bytes() == b"pause"
    before = all_files()
    assert run_import(archive(FILES))["added"] == []
    assert all_files() == before


FAULTS = {
    "truncated": archive(FILES)[:-1024],
    "not a tar file": b"x" * 2048,
    "does not begin": member(KUBELET) + bytes(1024),
    "/kubelet": archive({"/kubelet": b"x"}),
    "../v1": archive({"../v1/linux-amd64/x": b"x"}),
    "amd64/..": archive({"etcd/v1/linux-amd64/..": b"x"}),
    "a path in the store": archive({KUBELET + "\n": b"x"}),
    "not in its index": archive(FILES, more=member("../x")),
    "twice": archive(FILES, more=member(KUBELET, b"kubelet")),
    "lacks": archive(FILES, members=member(KUBELET, b"kubelet")),
    "SHA-256": archive(FILES, members=member(KUBELET, b"KUBELET")),
    "format 2": archive(FILES, version=2),
    "1 MiB": member("scaler-offline.json", bytes(2 << 20)),
    "not JSON": member("scaler-offline.json", b"[" * 100_000),
    "cannot be read": gzip.compress(archive(FILES))[:-4],
    "outside its files": archive(FILES) * 2,
}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_faulty_archive_changes_nothing(fault: str) -> None:
    assert fault in refusal(FAULTS[fault])


@pytest.mark.parametrize("kind", [tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.CHRTYPE, tarfile.FIFOTYPE, tarfile.XHDTYPE])
def test_only_regular_files_are_imported(kind: bytes) -> None:
    assert "regular file" in refusal(archive({KUBELET: b""}, members=member(KUBELET, kind=kind)))


def test_refuses_content_that_differs_from_the_option_the_manifest_or_the_store() -> None:
    assert "0" * 64 in refusal(archive(FILES), "--sha256 " + "0" * 64)
    run_import(archive(FILES))
    moved_tag = PAUSE._replace(digest="b" * 64).path("amd64")
    assert PAUSE.file_name in refusal(archive({moved_tag: b"other"}))
    assert MANIFEST.name in refusal(archive({KUBELET: b"other"}))
    MANIFEST.unlink()
    assert str(STORE / KUBELET) in refusal(archive({KUBELET: b"other"}))


def test_a_read_only_manifest_and_a_full_disk_change_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(importing, "add_digests", Mock(side_effect=InputError("read-only")))
    assert "read-only" in refusal(archive(FILES), code=3)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: Mock(free=1))
    assert "MiB free" in refusal(archive(FILES), code=3)


@pytest.mark.long
def test_a_killed_import_leaves_nothing() -> None:
    before = all_files()
    command = [str(Path(sys.executable).with_name("scaler")), "offline", "import", "/dev/stdin", "--cluster=./prod"]
    with subprocess.Popen(command, stdin=subprocess.PIPE) as process:
        assert isinstance(process.stdin, io.BufferedWriter)
        # This returns only when scaler has read most of it.
        process.stdin.write(archive(FILES | {KUBELET: bytes(4 << 20)})[:-1024])
        process.stdin.flush()
        process.kill()
    assert all_files() == before


def test_the_check_misses_all_that_the_export_would_bring(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SCALER_OFFLINE")
    assert scaler("inventory check")["offline"] is None
    planned = scaler("offline export prod.tar --plan")
    missing = json.loads(printed("inventory check --offline --output=json", INCOMPLETE))["data"]["offline"]
    assert missing["binaries"] == planned["binaries"]
    assert missing["images"] == [f"{name} (amd64)" for name in planned["images"]]
    assert "iptables" in missing["packages"][-1]["packages"]

    run_import(archive(FILES))
    (STORE / KUBELET).write_text("damaged")
    checked = scaler("inventory check")
    assert set(missing["images"]) - set(checked["offline"]["images"]) == {f"{PAUSE.name} (amd64)"}
    assert (
        f"rm {(STORE / KUBELET).absolute()}" in CliRunner().invoke(app, ["inventory", "check", "-c", "./prod"]).output
    )


def test_the_offline_check_fails_until_nothing_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    check = "inventory check --offline"
    assert "no mistakes" not in printed(check, INCOMPLETE)
    assert scaler(check, INCOMPLETE)["message"] == naming("binaries", "images", "m1, w1")
    binaries = scaler("offline export prod.tar --plan")["binaries"]
    run_import(archive(dict.fromkeys(binaries, b"program") | FILES))
    skipping = f"{check} --skip-image=*"
    assert "could not be read" in scaler(skipping, INCOMPLETE)["message"]

    hosts = [packages.HostPackages(host="w1", packages=("iptables",))]
    monkeypatch.setattr(packages, "find_missing", lambda *_, **__: tuple(hosts))
    assert scaler(skipping, INCOMPLETE)["message"] == naming("system packages", "w1")
    hosts.clear()
    assert "--skip-image" in scaler(check, INCOMPLETE)["hint"]
    assert scaler(skipping)["offline"]["complete"]

    # New nodes get an imported image from the store, even if they could pull it.
    (STORE / PAUSE.path("amd64")).unlink()
    assert "images" in scaler(skipping, INCOMPLETE)["message"]


@pytest.mark.parametrize("options", ["--skip-image=*", "--offline --skip-image=typo"])
def test_the_check_refuses_a_pattern_without_effect(options: str) -> None:
    assert "--skip-image" in scaler(f"inventory check {options}", 3)["message"]


def test_without_downloads_the_plain_check_advises_only_what_works() -> None:
    output = printed("inventory check")
    assert "inventory digests" not in output
    assert "could not" not in output
    assert "scaler inventory check --offline --cluster ./prod" in output
    assert scaler("inventory check")["todo"][1]["next"] == naming("scaler offline export", "scaler offline import")


def test_a_missing_ssh_key_does_not_hide_what_is_missing_offline() -> None:
    add_variables("ansible_ssh_private_key_file: /none")
    done = CliRunner().invoke(app, ["inventory", "check", "--offline", "--cluster=./prod"])
    assert (done.exit_code, done.output.replace("\n", " ")) == (
        3,
        naming(KUBELET, "scaler offline export", "iptables", "/none"),
    )


def test_the_export_includes_a_named_image() -> None:
    assert (
        "registry.example.com/app:1"
        in scaler("offline export prod.tar --plan --image registry.example.com/app:1")["images"]
    )


def test_the_export_has_each_architecture_the_upgrade_and_the_networks_images() -> None:
    Path("prod/host_vars").mkdir()
    Path("prod/host_vars/w1.yml").write_text("kubernetes_arch: arm64")
    pod = {"initContainers": [{"image": "calico/cni:v3"}], "containers": [{"image": "calico/node"}]}
    daemonset = {
        "apiVersion": "v1",
        "kind": "DaemonSet",
        "metadata": {"name": "a"},
        "spec": {"template": {"spec": pod}},
    }
    Path("prod/calico.yaml").write_text(json.dumps(daemonset))
    add_variables("network_manifests: [calico.yaml]")
    planned = scaler("offline export prod.tar --plan --to 1.37.1 --with etcd=3.7.1 --skip-image */pause:*")
    assert {KUBELET, "kubernetes/v1.37.1/linux-arm64/kubelet", "etcd/v3.7.1/linux-amd64/etcd"} < {*planned["binaries"]}
    assert {"docker.io/calico/cni:v3", newest_row(facts().coredns_image, "1.37.1")} < {*planned["images"]}
    assert PAUSE.name not in planned["images"]
    assert planned["warnings"] == [naming("calico/node", "imagePullPolicy")]


def test_an_image_in_the_inventorys_own_archives_is_not_pulled() -> None:
    path = "own/v1/linux-amd64/pause.tar"
    run_import(archive({path: docker_archive(PAUSE.name, [], ["/pause"], "amd64")}))
    add_variables(f"images: [{path}]")
    planned = scaler("offline export prod.tar --plan")
    assert path in planned["binaries"]
    assert f"  {path}\n" in printed("offline export prod.tar --plan")
    assert PAUSE.name not in planned["images"]


def test_an_adopted_cluster_needs_programs_only_without_a_worker_model() -> None:
    add_variables("masters_from_reference: true")
    assert KUBELET in scaler("offline export prod.tar --plan")["binaries"]
    add_variables("worker_model: worker")
    assert {Path(path).name for path in scaler("offline export prod.tar --plan")["binaries"]} == {"kubectl", "etcdutl"}


@pytest.mark.long
def test_the_export_needs_no_password_of_the_vault() -> None:
    add_variables("ansible_become_password: !vault |\n  $ANSIBLE_VAULT;1.1;AES256\n  3132\n  33\netcd_snapshots: 4")
    Path("prod/group_vars/masters.yml").write_text("$ANSIBLE_VAULT;1.1;AES256\n3132\n")
    planned = scaler("offline export prod.tar --plan")
    assert KUBELET in planned["binaries"]
    assert planned["warnings"] == [naming("all.yml", "masters.yml")]


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("prod/hosts.yml --skip-image=*", "hosts.yml"),
        ("none/prod.tar --skip-image=*", "none/prod.tar"),
        ("prod.tar --image=../x", "../x"),
        ("prod.tar --skip-image=typo", "typo"),
        ("prod.tar --to=1.35", "downgrade"),
    ],
)
def test_the_export_refuses_wrong_input(arguments: str, named: str) -> None:
    assert named in scaler(f"offline export {arguments}", 3)["message"]


def test_without_the_option_the_check_contacts_no_host_and_finds_no_new_mistake(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(trust, "unknown", lambda _: ())
    monkeypatch.setattr(session, "opened", Mock(side_effect=AssertionError("hosts are contacted")))
    missing = scaler("inventory check")["offline"]
    assert KUBELET in missing["binaries"]
    assert "iptables" in missing["packages"][-1]["packages"]
    add_variables(f"verify_image: registry.internal/{'a' * 140}:1")
    assert naming("too long") in scaler("inventory check")["warnings"]


def test_gzip_is_read_and_other_compression_is_explained() -> None:
    content = archive(FILES | {KUBELET: os.urandom(1024)})
    Path("prod.xz").write_bytes(lzma.compress(content))
    assert "unpack" in scaler("offline import prod.xz", REFUSED)["hint"]
    Path("prod.gz").write_bytes(gzip.compress(content))
    assert scaler(f"offline import prod.gz --sha256 {hashlib.sha256(content).hexdigest()}")["added"] == list(FILES)


def test_a_manifest_from_windows_keeps_its_form_and_its_images() -> None:
    path = PAUSE.path("amd64").replace("/", "\\")
    before = codecs.BOM_UTF8 + f"# ours\r\nSHA256 ({path}) = {hashlib.sha256(b'pause').hexdigest()}".encode()
    MANIFEST.write_bytes(before)
    run_import(archive(FILES))
    assert MANIFEST.read_bytes() == before + f"\r\n{hashlib.sha256(b'kubelet').hexdigest()}  {KUBELET}\r\n".encode()
    assert read_cluster("./prod").settings.images == (PAUSE.path(),)


@pytest.mark.long
def test_two_imports_at_once_with_few_open_files_add_each_digest_once() -> None:
    files = {f"own/v1/linux-amd64/{number}": b"x" for number in range(70)}
    Path("prod.tar").write_bytes(archive(files))
    script = 'ulimit -Sn 64; "$0" offline import prod.tar -c ./prod'
    command = ["sh", "-c", script, str(Path(sys.executable).with_name("scaler"))]
    with subprocess.Popen(command) as first, subprocess.Popen(command) as second:
        assert (first.wait(), second.wait()) == (0, 0)
    assert MANIFEST.read_text().count("own/") == len(files)


@pytest.mark.parametrize("left", [Path("cache/scaler-run-killed"), Path(".scaler-export-killed")])
def test_an_export_removes_the_files_of_a_killed_one(left: Path) -> None:
    (left / "image").mkdir(parents=True)
    scaler("offline export prod.tar --skip-image=*", 3)
    assert not left.exists()


def test_a_colleague_has_to_import_only_images_that_no_running_node_gave() -> None:
    run_import(archive(FILES))
    shutil.rmtree("cache")
    cluster = read_cluster("./prod")
    assert from_offline_import(store_of(cluster), cluster.settings, {PAUSE.name: "b" * 64}) == {}
    with pytest.raises(InputError) as refused:
        from_offline_import(store_of(cluster), cluster.settings, {})
    assert refused.value.with_hint == naming(MANIFEST.name, "scaler offline import")


def test_preflight_still_tries_the_images_that_were_not_imported() -> None:
    run_import(archive(FILES))
    cluster = read_cluster("./prod")
    request = probe.request(cluster, cluster.standby[0], "workers", b"", (), None, ())
    assert request["images"] == [cluster.settings.verify_image]
