from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.init.steps.first_hosts import InstallEtcd, InstallMaster
from tests.fakes.restore import RestorableCluster

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(("etcd", "step"), [(0, InstallMaster()), (1, InstallEtcd())])
def test_init_leaves_a_member_that_founds_no_cluster_without_its_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, etcd: int, step: InstallEtcd | InstallMaster
) -> None:
    cluster = RestorableCluster(tmp_path, monkeypatch, etcd=etcd)
    cluster.etcd_conf.clear()
    assert step.apply(cluster.context, cluster.context.cluster.etcd) == {}
    assert list(cluster.etcd_conf.values()) == ["ETCD_INITIAL_CLUSTER_STATE=existing\n"]
