from types import SimpleNamespace

import pytest

from scaler.maintenance.growth import planning
from scaler.model.findings import Finding
from scaler.session.refused_commands import LACKS_ADDRESS
from tests.fakes.context import cluster, host, hosts


@pytest.mark.parametrize(("masters", "causes"), [(["m1"], ["api-outage"]), (["m1", "m2"], [])])
def test_the_plan_names_a_possible_restart_of_the_only_api_server(tmp_path, monkeypatch, masters, causes):
    monkeypatch.setattr(planning, "obstacles_of", lambda *_: [Finding.action(LACKS_ADDRESS, "lacks", fix="add")])
    monkeypatch.setattr(planning, "ServedCertificates", lambda *_: SimpleNamespace(lacking=list))
    running = cluster(tmp_path, masters=hosts(*masters), loadbalancers=(host("lb1", 8),))
    plan = planning.prepare(SimpleNamespace(cluster=running), [host("m3", 9)], progress=print)
    assert [each.cause for each in plan.warnings] == causes
