"""What the fake API server and a real one must both do."""

from __future__ import annotations

import base64
import copy
import secrets
from typing import TYPE_CHECKING, Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from scaler.clients import kube as api
from scaler.clients.clock import SystemClock, retry
from scaler.clients.kube import (
    AlreadyExistsError,
    ForbiddenError,
    InvalidError,
    JsonObject,
    Kube,
    KubeError,
    NotFoundError,
    ObjectChangedError,
    TooManyRequestsError,
    UnknownResourceError,
    client,
    journals,
    pods,
    resources,
)
from scaler.clients.kube.resources import CONFIG_MAPS, CSRS, NODES, PODS, Resource
from scaler.model.pods import Pod
from scaler.model.state import STARTUP_TAINT
from scaler.pki.certificates import new_key
from tests.fakes.kube import node
from tests.fakes.lost_responses import lose_responses

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


def document(resource: Resource, name: str, namespace: str = "", labels: Any = None, **more: Any) -> JsonObject:
    meta = {"name": name, **({"namespace": namespace} if namespace else {}), "labels": labels or {}}
    return {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": meta, **more}


def names(objects: Iterable[JsonObject]) -> list[str]:
    return sorted(each["metadata"]["name"] for each in objects)


def create_pod(kube: Kube, namespace: str, name: str, **spec: Any) -> JsonObject:
    """Create a pod, as soon as the namespace has its ServiceAccount; by default on a node that does not exist."""
    spec = {"nodeName": "absent", "containers": [{"name": "main", "image": "none"}], **spec}
    pod = document(PODS, name, namespace, {"app": name}, spec=spec)
    return retry(SystemClock(), lambda: kube.create([pod])[0], when=lambda e: isinstance(e, ForbiddenError), seconds=30)


class Contract:
    """The cases; a subclass has the fixture ``kube``."""

    @pytest.fixture
    def namespace(self, kube: Kube) -> Iterator[str]:
        name = f"contract-{secrets.token_hex(4)}"
        kube.create([document(resources.NAMESPACES, name)])
        yield name
        kube.delete_all(PODS, namespace=name, grace_seconds=0)
        kube.delete(resources.NAMESPACES, [name])

    @pytest.fixture
    def node(self, kube: Kube) -> Iterator[str]:
        kube.create([document(NODES, "contract", spec={})])
        yield "contract"
        kube.delete(NODES, ["contract"], wait=True)

    def test_reports_readiness_and_version(self, kube: Kube) -> None:
        assert kube.why_not_ready() == ""
        assert kube.version().startswith("1.")
        assert any(line.startswith("go_goroutines ") for line in kube.metrics().splitlines())

    def test_stores_a_journal_in_parts_and_joins_them(
        self, kube: Kube, namespace: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(journals, "NAMESPACE", namespace)
        content = secrets.token_bytes(2 * journals.PART_BYTES + 1)
        upload = journals.Upload(
            "r", content, journals.JournalSummary(order=SystemClock().now(), events=1000), grows=True
        )
        first = journals.write(kube, upload, None)
        journals.write(kube, upload, first)
        # As after a lost response, the parts exist and the version is out of date.
        stored = journals.write(kube, upload, first)
        parts = kube.get(resources.SECRETS, namespace=namespace, labels=f"{journals.PART_LABEL} in (r,other)")
        assert [part["metadata"]["ownerReferences"][0]["uid"] for part in parts] == [first.uid] * 2
        assert journals.list_stored(kube) == {"r": stored}
        assert journals.read_content(kube, journals.read(kube, "r") or {}, len(content)) == content
        journals.write(kube, upload._replace(grows=False), stored)
        assert kube.get(resources.SECRETS, namespace=namespace, labels=journals.PART_LABEL) == []

    def test_lists_in_pages_with_selectors(self, kube: Kube, namespace: str, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(client, "PAGE_SIZE", 2)
        kube.create(document(CONFIG_MAPS, n, namespace, {"set": n[0]}, data={"k": n}) for n in ("a1", "a2", "a3", "b1"))
        listed = kube.get(CONFIG_MAPS, namespace=namespace, labels="set")
        assert names(listed) == ["a1", "a2", "a3", "b1"]
        assert {(each["apiVersion"], each["kind"]) for each in listed} == {("v1", "ConfigMap")}
        assert names(kube.get(CONFIG_MAPS, namespace=namespace, labels="set,set!=a")) == ["b1"]
        assert names(kube.get(CONFIG_MAPS, fields=f"metadata.namespace={namespace},metadata.name=a2")) == ["a2"]
        assert names(kube.get(CONFIG_MAPS, ["a1", "absent"], namespace=namespace)) == ["a1"]
        assert kube.get((resources.SERVICES, PODS), namespace=namespace) == []
        (bare,) = kube.get(CONFIG_MAPS, namespace=namespace, labels="set=b", metadata_only=True)
        assert (bare["kind"], bare["metadata"]["name"], "data" in bare) == ("ConfigMap", "b1", False)
        rows = kube.table(CONFIG_MAPS, namespace=namespace, labels="set=a")
        assert [row["Name"] for row in rows] == ["a1", "a2", "a3"]
        assert kube.table(PODS, namespace=namespace) == []

    def test_each_way_to_list_nodes_gives_the_same(
        self, kube: Kube, namespace: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(client, "PAGE_SIZE", 2)
        made = [
            node(f"{namespace}-1", address="192.0.2.1", unschedulable=True, labels={namespace: "a"}),
            node(f"{namespace}-2", ready=False, labels={namespace: "a"}),
            node(f"{namespace}-3"),
        ]
        kube.create({"apiVersion": "v1", **each} for each in made)
        try:
            by_name = {each.name: (each.ready, each.internal_ip) for each in api.nodes(kube, names(made))}
            assert list(by_name.values()) == [(True, "192.0.2.1"), (False, ""), (True, "")]
            assert by_name.items() <= {each.name: (each.ready, each.internal_ip) for each in api.nodes(kube)}.items()
            assert by_name.items() <= api.node_rows(kube).items()
            assert [each.name for each in api.node_metadata(kube, namespace)] == names(made[:2])
        finally:
            kube.delete(NODES, names(made))

    def test_a_watch_starts_with_the_existing_objects(self, kube: Kube, namespace: str) -> None:
        kube.create([document(CONFIG_MAPS, "a", namespace, {"set": "a"})])
        events = kube.watch(CONFIG_MAPS, seconds=1, namespace=namespace, labels="set=a")
        assert [(change, item["metadata"]["name"]) for change, item in events] == [("ADDED", "a")]

    def test_discovers_versions_and_reports_unknown_resources(self, kube: Kube, namespace: str) -> None:
        assert kube.get((resources.DISRUPTION_BUDGETS, resources.ENDPOINT_SLICES), namespace=namespace) == []
        for unknown in (Resource("absent.example", "things"), Resource("apps", "things", "v1")):
            for wanted in ([], ["a"]):
                with pytest.raises(UnknownResourceError):
                    kube.get(unknown, wanted)
            with pytest.raises(UnknownResourceError):
                kube.delete(unknown, ["a"])
        with pytest.raises(UnknownResourceError):
            kube.resource_of("absent.example/v1", "Thing")

    def test_writes_whose_responses_are_lost_succeed(self, kube: Kube, namespace: str, node: str) -> None:
        kube.create([document(CONFIG_MAPS, "other", namespace, {"run": "other"})])
        lossy = copy.copy(kube)
        lossy.connection = copy.copy(kube.connection)
        lose_responses(lossy)
        (made,) = lossy.create([document(CONFIG_MAPS, "a", namespace, {"run": "this"})])
        assert made["metadata"]["uid"] == kube.get(CONFIG_MAPS, ["a"], namespace=namespace)[0]["metadata"]["uid"]
        with pytest.raises(AlreadyExistsError):
            lossy.create([document(CONFIG_MAPS, "other", namespace, {"run": "this"})])
        lossy.delete(CONFIG_MAPS, ["a"], namespace=namespace, wait=True)
        assert names(kube.get(CONFIG_MAPS, namespace=namespace, labels="run")) == ["other"]
        taints = kube.get(NODES, [node])[0]["spec"].get("taints") or []
        lossy.patch(NODES, node, {"spec": {"taints": [*taints, {"key": STARTUP_TAINT, "effect": "NoSchedule"}]}})
        lossy.uncordon([node])
        assert STARTUP_TAINT not in str(kube.get(NODES, [node])[0]["spec"])

    def test_a_forced_deletion_spares_a_successor_of_the_same_name(self, kube: Kube, namespace: str) -> None:
        first = Pod.model_validate(create_pod(kube, namespace, "db-0"))
        pods.end_at_once(kube, [first])
        second = create_pod(kube, namespace, "db-0")
        pods.end_at_once(kube, [first])
        assert [each["metadata"]["uid"] for each in kube.get(PODS, namespace=namespace)] == [second["metadata"]["uid"]]

    def test_refusals_have_their_status_and_reason(self, kube: Kube, namespace: str) -> None:
        kube.create([document(CONFIG_MAPS, "a", namespace)])
        for body, expected in (
            (document(CONFIG_MAPS, "a", namespace), (AlreadyExistsError, 409, "AlreadyExists")),
            (document(CONFIG_MAPS, "No_Name", namespace), (InvalidError, 422, "Invalid")),
            (document(CONFIG_MAPS, "a", "absent"), (NotFoundError, 404, "NotFound")),
        ):
            with pytest.raises(KubeError) as refused:
                kube.create([body])
            assert (type(refused.value), refused.value.status, refused.value.reason) == expected

    def test_a_refusal_does_not_stop_the_other_objects(self, kube: Kube, namespace: str) -> None:
        with pytest.raises(InvalidError):
            kube.create(document(CONFIG_MAPS, name, namespace) for name in ("No_Name", "b"))
        assert kube.find(CONFIG_MAPS, "b", namespace=namespace)

    def test_a_dry_run_stores_nothing(self, kube: Kube, namespace: str) -> None:
        kube.create([document(CONFIG_MAPS, "a", namespace)], dry_run=True, strict=True)
        assert kube.find(CONFIG_MAPS, "a", namespace=namespace) is None

    def test_a_dry_run_replaces_nothing(self, kube: Kube, namespace: str) -> None:
        (stored,) = kube.create([document(CONFIG_MAPS, "a", namespace)])
        kube.replace({**stored, "data": {"k": "v"}}, dry_run=True)
        assert "data" not in kube.get(CONFIG_MAPS, ["a"], namespace=namespace)[0]

    def test_a_dry_run_deletes_nothing(self, kube: Kube, namespace: str) -> None:
        kube.create([document(CONFIG_MAPS, "a", namespace)])
        kube.delete(CONFIG_MAPS, ["a"], namespace=namespace, dry_run=True)
        assert kube.find(CONFIG_MAPS, "a", namespace=namespace)

    def test_apply_creates_and_then_changes(self, kube: Kube, namespace: str) -> None:
        service = document(resources.SERVICES, "a", namespace, spec={"ports": [{"port": 80}]})
        for value in "12":
            kube.apply([document(CONFIG_MAPS, "a", namespace, data={"k": value}), service])
            assert kube.get(CONFIG_MAPS, ["a"], namespace=namespace)[0]["data"] == {"k": value}

    def test_apply_keeps_both_protocols_of_a_port(self, kube: Kube, namespace: str) -> None:
        ports = [{"name": protocol.lower(), "port": 53, "protocol": protocol} for protocol in ("UDP", "TCP")]
        for _ in range(2):
            kube.apply([document(resources.SERVICES, "dns", namespace, spec={"ports": ports})])
        (service,) = kube.get(resources.SERVICES, ["dns"], namespace=namespace)
        assert [each["protocol"] for each in service["spec"]["ports"]] == ["UDP", "TCP"]

    def test_a_write_to_an_old_version_is_refused(self, kube: Kube, namespace: str) -> None:
        (old,) = kube.create([document(CONFIG_MAPS, "a", namespace, data={"k": "1"})])
        new = kube.replace({**old, "data": {"k": "2"}})
        version = {"resourceVersion": old["metadata"]["resourceVersion"]}
        with pytest.raises(ObjectChangedError):
            kube.replace(old)
        with pytest.raises(ObjectChangedError):
            kube.patch(CONFIG_MAPS, "a", {"metadata": version, "data": {"k": "3"}}, namespace=namespace)
        with pytest.raises(ObjectChangedError):
            kube.delete(CONFIG_MAPS, ["a"], namespace=namespace, preconditions=version)
        kube.delete(CONFIG_MAPS, ["a", "absent"], namespace=namespace, preconditions={"uid": new["metadata"]["uid"]})
        assert kube.find(CONFIG_MAPS, "a", namespace=namespace) is None

    def test_a_deleted_lease_is_not_created_again_by_its_renewal(self, kube: Kube, namespace: str) -> None:
        (lease,) = kube.create([document(resources.LEASES, "a", namespace, spec={})])
        kube.delete(resources.LEASES, ["a"], namespace=namespace)
        with pytest.raises(ObjectChangedError):
            kube.replace(lease)

    def test_deletes_by_selector(self, kube: Kube, namespace: str) -> None:
        kube.create(document(CONFIG_MAPS, name, namespace, {"set": name}) for name in "ab")
        kube.delete_all((CONFIG_MAPS, resources.SERVICES), namespace=namespace, labels="set=a", wait=True)
        assert names(kube.get(CONFIG_MAPS, namespace=namespace, labels="set")) == ["b"]

    def test_labels_annotates_and_cordons_nodes(self, kube: Kube, node: str) -> None:
        def state() -> tuple[object, ...]:
            (found,) = kube.get(NODES, [node])
            marks = (found["metadata"].get(key, {}).get("scaler.dev/contract") for key in ("labels", "annotations"))
            return (*marks, bool(found["spec"].get("unschedulable")))

        for value, change in (("a", kube.cordon), (None, kube.uncordon)):
            kube.label([node], {"scaler.dev/contract": value})
            kube.annotate([node], {"scaler.dev/contract": value})
            change([node])
            assert state() == (value, value, bool(value))
        with pytest.raises(NotFoundError):
            kube.cordon(["absent"])

    def test_evicts_only_the_pod_with_the_uid(self, kube: Kube, namespace: str) -> None:
        uid = create_pod(kube, namespace, "a")["metadata"]["uid"]
        with pytest.raises(ObjectChangedError):
            kube.evict(namespace, "a", "another")
        with pytest.raises(NotFoundError):
            kube.evict(namespace, "absent", uid)
        kube.evict(namespace, "a", uid)
        assert all(pod["metadata"].get("deletionTimestamp") for pod in kube.get(PODS, namespace=namespace))

    def test_a_budget_refuses_an_eviction(self, kube: Kube, namespace: str) -> None:
        version = "v1beta1" if kube.version().startswith("1.20.") else "v1"
        spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": "a"}}}
        budgets = kube.resource_of(f"policy/{version}", "PodDisruptionBudget")
        kube.create([document(budgets, "a", namespace, spec=spec)])
        pod = create_pod(kube, namespace, "a")
        # A pending pod is evicted whatever its budget says.
        running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        kube.replace({**pod, "status": running}, subresource="status")
        with pytest.raises(TooManyRequestsError):
            kube.evict(namespace, "a", pod["metadata"]["uid"])

    def test_approves_a_request_once(self, kube: Kube) -> None:
        subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "contract")])
        request = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(new_key(), hashes.SHA256())
        pem = base64.b64encode(request.public_bytes(serialization.Encoding.PEM)).decode()
        spec = {"request": pem, "signerName": "scaler.dev/contract", "usages": ["client auth"]}
        kube.create([document(CSRS, "contract", spec=spec)])
        try:
            kube.approve(["contract", "contract"])
            conditions = kube.get(CSRS, ["contract"])[0]["status"]["conditions"]
            assert [(each["type"], each["status"]) for each in conditions] == [("Approved", "True")]
        finally:
            kube.delete(CSRS, ["contract"])

    def test_reviews_access(self, kube: Kube) -> None:
        assert kube.allows("admin", ["system:masters"], verb="create", resource="nodes", subresource="proxy")
        assert not kube.allows("nobody", [], verb="create", resource="nodes", subresource="proxy")

    def test_a_missing_pod_or_node_is_not_found(self, kube: Kube, namespace: str) -> None:
        with pytest.raises(NotFoundError):
            kube.logs(namespace, "absent", container="main")
        with pytest.raises(NotFoundError):
            kube.execute(namespace, "absent", ["true"], container="main")
        with pytest.raises(NotFoundError):
            kube.fetch_forwarded(namespace, "absent", 80, "/")
        with pytest.raises(NotFoundError):
            kube.probe_kubelet("absent")
