"""A fake cluster whose variables come from real files, through the real reader and Ansible Vault."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import yaml

from scaler.inventory import reading
from tests.fakes.whole_cluster import WholeCluster
from tests.unit.cli.commands import opened, run_json
from tests.unit.cli.operator import kill_before
from tests.vault import give_password

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from scaler.model.inventory import Cluster, Host

_SETTINGS = ("hooks", "pools", "registries", "containerd_proxy", "kube_apiserver_files", "etcd_files")


class VaultCluster(WholeCluster):
    """Begins without variables; ``write`` adds files to its inventory."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, **sizes: Any) -> None:
        self._listed: dict[str, Host] = {}
        (directory / "prod").mkdir()
        super().__init__(directory / "prod", **sizes)
        settings = self.settings.model_dump(mode="json", exclude_defaults=True)
        # Some fakes have a file of their own, which commands edit; Ansible would ignore it beside the directory.
        own = self.directory / "group_vars/all.yml"
        written = yaml.safe_load(own.read_text()) if own.exists() else {}
        others = {name: value for name, value in settings.items() if name not in written}
        path = self.write("group_vars/all/cluster.yml", yaml.safe_dump(others))
        if written:
            own.symlink_to(own.rename(path.with_name("own.yml")))
        give_password(directory, monkeypatch)
        monkeypatch.setenv("SCALER_INVENTORIES", str(directory))
        opened(self, monkeypatch, directory)

    def write(self, name: str, text: str) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def _read(self) -> Cluster:
        if not (self.directory / "group_vars/all").exists():
            return super()._read()
        real = reading.read(self.directory)
        self._listed = real.hosts()
        cluster = super()._read()
        settings = cluster.settings.model_copy(update={name: getattr(real.settings, name) for name in _SETTINGS})
        return cluster.model_copy(update={"settings": settings})

    def _with_variables(self, host: Host) -> Host:
        listed = self._listed.get(host.name, host)
        return host.model_copy(update={"variables": listed.variables, "connection": listed.connection})


def kill(step: str, *argv: str) -> str:
    """Kill a command before ``step``, and return its run."""
    return kill_before(step, lambda: run_json(*argv, "--yes"))
