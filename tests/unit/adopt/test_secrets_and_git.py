"""git ignores each secret that scaler writes into an inventory, and inventory check finds those that it tracks."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import kubeconfig
from scaler.clients.local import git_ignore
from scaler.clients.local.process import run
from tests.git import add_all, git
from tests.messages import naming
from tests.unit.adopt.commands import KUBEASZ, adopt, scaler, start
from tests.vault import encrypt

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["start"]
ALL = ("--with-keys", "--with-secrets")
OF_MODEL = "layout/worker/files/registry-key.pem"
SECRETS = {"admin.kubeconfig", "pki/ca.key", OF_MODEL}


@pytest.fixture
def prod(start: Any, tmp_path: Path) -> Path:
    start(replace(KUBEASZ, files={"/registry-key.pem": "key"}))
    return tmp_path / "prod"


def refresh(*options: str, exit_code: int = 0) -> Any:
    return scaler("adopt", "--refresh", "--name=prod", *options, exit_code=exit_code)


def check(exit_code: int = 0) -> Any:
    return scaler("inventory", "check", "--cluster=prod", exit_code=exit_code)


def ignored(directory: Path) -> set[str]:
    add_all(directory)
    return set(git(directory, "ls-files", "-z", "--others", "--ignored", "--exclude-standard").split("\0")) - {""}


def adopt_like_an_old_release(directory: Path, *options: str) -> None:
    adopt(*options)
    for file in list(directory.rglob(".gitignore")):
        file.unlink()


def give_token(directory: Path, path: Path) -> None:
    ca = kubeconfig.read(directory / "admin.kubeconfig").ca_data
    path.write_bytes(kubeconfig.render("https://localhost", ca, {"token": f"of-{path.name}"}))


def test_git_takes_all_but_the_secrets(prod: Path) -> None:
    adopt(*ALL)
    public = prod / "layout/worker/files/etc/kubernetes/pki/ca.crt"
    public.parent.mkdir(parents=True)
    public.touch()
    assert ignored(prod) == SECRETS
    assert naming("git") not in check()["warnings"]


@pytest.mark.parametrize("own", ["*.bak", "*.bak\r\n", "pki/\nadmin.kubeconfig\n!pki\n!admin.*\n"])
@pytest.mark.parametrize("is_copied_later", [False, True])
def test_refresh_keeps_the_users_lines(prod: Path, own: str, *, is_copied_later: bool) -> None:
    adopt_like_an_old_release(prod, *(() if is_copied_later else ALL))
    (prod / ".gitignore").write_bytes(own.encode())
    refresh(*(ALL if is_copied_later else ()))
    written = (prod / ".gitignore").read_bytes()
    assert written.startswith(own.encode())
    assert ignored(prod) >= SECRETS
    refresh()
    assert (prod / ".gitignore").read_bytes() == written


def test_the_copies_of_replaced_secrets_are_ignored(prod: Path, tmp_path: Path) -> None:
    adopt_like_an_old_release(prod, *ALL)
    give_token(prod, tmp_path / "new")
    refresh("--reference=n1", f"--kubeconfig={tmp_path}/new")
    assert ignored(prod) >= {*SECRETS, "pki/admin.kubeconfig.1", OF_MODEL.replace("worker", "worker.1")}


@pytest.mark.parametrize("pki_dir", ["private/ca", ".", "../keys"])
def test_other_places_for_the_keys_are_ignored(prod: Path, tmp_path: Path, pki_dir: str) -> None:
    adopt()
    git(tmp_path, "init", "--quiet")
    with (prod / "group_vars/all.yml").open("a") as variables:
        variables.write(f"pki_dir: {pki_dir}\n")
    refresh("--with-keys")
    assert (prod / pki_dir / "ca.key").exists()
    added = add_all(tmp_path)
    assert "prod/hosts.yml" in added
    assert not [name for name in added if name.endswith(".key")]


def test_no_secret_is_written_if_gitignore_cannot_be_written(prod: Path) -> None:
    adopt_like_an_old_release(prod)
    (prod / ".gitignore").mkdir()
    assert naming(".gitignore") in refresh()["warnings"]
    assert refresh("--with-keys", exit_code=3)["message"] == naming(".gitignore")
    assert not (prod / "pki").exists()


def test_a_kubeconfig_that_git_tracks_gets_no_new_secret(prod: Path, tmp_path: Path) -> None:
    adopt_like_an_old_release(prod)
    add_all(prod)
    give_token(prod, tmp_path / "new")
    assert refresh(f"--kubeconfig={tmp_path}/new", exit_code=4)["hint"] == naming("rm --cached admin.kubeconfig")
    assert "of-new" not in (prod / "admin.kubeconfig").read_text()


def test_a_key_that_no_master_has_is_not_done(start: Any, tmp_path: Path) -> None:
    start(replace(KUBEASZ, has_ca_key=False, own_etcd_ca=True))
    assert adopt("--with-keys", exit_code=2)["hint"] == naming("pki/ca.key")
    assert (tmp_path / "prod/hosts.yml").exists()


@pytest.mark.long
def test_check_fails_while_git_tracks_a_secret_and_its_advice_ends_that(prod: Path) -> None:
    adopt_like_an_old_release(prod, *ALL)
    give_token(prod, prod / "admin.kubeconfig")
    git(prod, "init", "--quiet")
    for name in SECRETS:
        assert naming(name, "git add") in check()["warnings"]
    add_all(prod)
    error = check(exit_code=3)
    assert error["message"].splitlines() == [naming(name) for name in sorted(SECRETS)]
    run(["sh", "-ec", error["hint"].partition("\n")[2]])
    assert add_all(prod).isdisjoint(SECRETS)
    assert naming("git add") not in check()["warnings"]


@pytest.mark.long
def test_check_accepts_encrypted_secrets_in_git(prod: Path) -> None:
    adopt_like_an_old_release(prod, *ALL)
    for path in (*prod.glob("pki/*.key"), prod / OF_MODEL):
        path.write_text(encrypt(path.read_text()))
    git_ignore.ignore(prod, ["admin.kubeconfig"])
    assert "pki/ca.key" in add_all(prod)
    check()


def test_an_exported_kubeconfig_in_a_work_tree_is_ignored(prod: Path) -> None:
    adopt()
    git(prod, "init", "--quiet")
    scaler("kubeconfig", "--cluster=prod", f"--file={prod}/my [1]")
    assert "my [1]" in ignored(prod)
