"""The client of the API against the lab's cluster: the contract, and what needs a kubelet."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import CommandError, Kube, KubeError, NoAnswerError, journals, pods, resources
from scaler.session.session import read_cluster
from tests.contract.kube_cases import Contract, create_pod

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab
SERVER = "mkdir -p /tmp/www; echo served >/tmp/www/name; echo one; echo two; httpd -f -p 8080 -h /tmp/www"


class TestLab(Contract):
    @pytest.fixture
    def kube(self, cluster: Cluster) -> Kube:
        return Kube.connect(read_cluster(cluster.where.name).settings.admin_kubeconfig)

    @pytest.fixture
    def node(self, kube: Kube) -> str:
        del kube
        return "m1"

    def test_the_parts_of_a_journal_are_deleted_with_it(
        self, kube: Kube, namespace: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(journals, "NAMESPACE", namespace)
        summary = journals.JournalSummary(order=SystemClock().now(), events=1000)
        upload = journals.Upload("r", bytes(journals.PART_BYTES), summary, grows=True)
        journals.write(kube, upload, journals.write(kube, upload, None))

        def has_parts() -> bool:
            return bool(kube.get(resources.SECRETS, namespace=namespace, labels=journals.PART_LABEL))

        assert has_parts()
        journals.delete(kube, "r")
        assert not wait_while(SystemClock(), has_parts, timeout=120, every=0.3)

    def test_logs_exec_and_port_forward_reach_a_pod(self, kube: Kube, cluster: Cluster, namespace: str) -> None:
        image = read_cluster(cluster.where.name).settings.verify_image
        main = {"name": "main", "image": image, "command": ["sh", "-c", SERVER]}
        main["readinessProbe"] = {"tcpSocket": {"port": 8080}, "periodSeconds": 1}  # type: ignore[assignment]
        other = {"name": "other", "image": image, "command": ["sleep", "600"]}
        create_pod(kube, namespace, "a", nodeName="m1", containers=[main, other], tolerations=[{"operator": "Exists"}])

        def starting() -> bool:
            return not any(pod.ready for pod in pods.in_namespace(kube, namespace))

        assert not wait_while(SystemClock(), starting, timeout=120, every=0.3)
        kube.probe_kubelet("m1")
        assert kube.logs(namespace, "a") == "one\ntwo\n"
        assert kube.logs(namespace, "a", container="main", tail=1) == "two\n"
        assert kube.execute(namespace, "a", ["sh", "-c", "cat /tmp/www/name; echo noise >&2"]) == "served\n"
        long = "i=0; while [ $i -lt 20000 ]; do echo 123456789; i=$((i+1)); done"
        assert kube.execute(namespace, "a", ["sh", "-c", long]) == "123456789\n" * 20000
        with pytest.raises(CommandError, match="why") as failed:
            kube.execute(namespace, "a", ["sh", "-c", "echo why >&2; exit 3"], container="other")
        assert failed.value.status_of_command == 3
        with pytest.raises(NoAnswerError):
            kube.within(1).execute(namespace, "a", ["sleep", "5"])
        assert kube.fetch_forwarded(namespace, "a", 8080, "/name") == b"served\n"
        with pytest.raises(KubeError):
            kube.fetch_forwarded(namespace, "a", 8081, "/name")
