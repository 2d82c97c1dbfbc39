"""A real API server grants a CronJob each right of its manifest, and the printed command adds a missing one."""

from __future__ import annotations

import json
import os
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from pydantic import TypeAdapter

from scaler import assets
from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import Kube, kubeconfig, resources
from scaler.clients.local.process import run
from scaler.cloud.session import CloudSession
from scaler.jobs.actions import Action
from scaler.jobs.cronjob import own_rights
from scaler.model.clouds import CloudCluster
from scaler.session.session import read_any
from tests.messages import naming

if TYPE_CHECKING:
    from tests.servers.kubernetes import ApiServer

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]

SCALE = {"do": "scale", "pool": "web", "to": 2}


def test_the_printed_command_gives_a_cronjob_its_missing_right(
    api_server: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    inventory = shutil.copytree(assets.INVENTORIES / "example-cloud", tmp_path / "prod-tke")
    (inventory / "jobs.yaml").write_text(json.dumps({"jobs": {"down": {"schedule": "02:00", "action": SCALE}}}))
    cluster = read_any(str(inventory))
    assert isinstance(cluster, CloudCluster)
    shutil.copy(api_server.kubeconfig, cluster.settings.admin_kubeconfig)
    path = os.pathsep.join([str(Path(sys.executable).parent), str(api_server.kubectl.parent), os.environ["PATH"]])
    environment = {"PATH": path, "SCALER_INVENTORIES": str(tmp_path), "KUBECONFIG": str(api_server.kubeconfig)}

    def shell(line: str) -> str:
        return run(["bash", "-o", "pipefail", "-c", line], env=environment, timeout=120).out

    shell("kubectl create namespace night-jobs && kubectl --namespace night-jobs create serviceaccount scaler")
    (tmp_path / "token").write_text(shell("kubectl --namespace night-jobs create token scaler").strip())
    monkeypatch.setattr(own_rights, "TOKEN_FILE", str(tmp_path / "token"))
    server = kubeconfig.read(api_server.kubeconfig)
    config = tmp_path / "pod.kubeconfig"
    config.write_bytes(kubeconfig.render(server.server, server.ca_data, {"tokenFile": own_rights.TOKEN_FILE}))
    settings = cluster.settings.model_copy(update={"admin_kubeconfig": config})
    session = CloudSession(cluster.model_copy(update={"settings": settings}))
    action: Action = TypeAdapter(Action).validate_python(SCALE)

    refusal = own_rights.refusal(session, action)
    assert refusal
    assert refusal.message == naming("create leases.coordination.k8s.io in kube-system", "more")

    shell(refusal.hint.partition(": ")[2])
    assert not wait_while(SystemClock(), lambda: own_rights.refusal(session, action), timeout=30, every=1)
    assert Kube.connect(api_server.kubeconfig).get(resources.SECRETS, namespace="night-jobs") == []
