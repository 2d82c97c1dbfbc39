"""The pods that well-known software installs by default, as far as a drain depends on them.

Each shape was written from the sources that its docstring names. No program of that software runs.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import nodes, resources
from tests.contract.drain.objects import (
    RECREATE,
    ZONE,
    Json,
    apart,
    budget,
    claim,
    daemon_set,
    deployment,
    host_paths,
    in_memory,
    on_disk,
    owned_by,
    pod,
    rolling,
    spread,
    stateful_set,
)
from tests.unit.workloads import HOSTNAME

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.contract.drain.site import Site

EVERY_TAINT = [{"operator": "Exists"}]
CRITICAL = [{"key": "CriticalAddonsOnly", "operator": "Exists"}]


class Shape(NamedTuple):
    """The ``objects`` of an installation, and what its operator does in each round."""

    objects: list[Json]
    operate: Callable[[], None] = lambda: None


def ingress_nginx(_: Site) -> Shape:
    """kubernetes/ingress-nginx: deploy/static/provider/cloud/deploy.yaml."""
    return Shape([deployment("ingress-nginx", terminationGracePeriodSeconds=300)])


def metallb(_: Site) -> Shape:
    """metallb/metallb: config/controllers/."""
    return Shape([deployment("metallb", terminationGracePeriodSeconds=0), daemon_set("speaker", hostNetwork=True)])


def metrics_server(_: Site) -> Shape:
    """kubernetes-sigs/metrics-server: manifests/base/deployment.yaml."""
    return Shape([deployment("metrics-server", strategy=rolling("25%", 0), volumes=on_disk("tmp-dir"))])


def cert_manager(_: Site) -> Shape:
    """cert-manager/cert-manager: deploy/charts/cert-manager/templates/."""
    return Shape([deployment(name) for name in ("cert-manager", "cainjector", "webhook")])


def argo_cd(_: Site) -> Shape:
    """argoproj/argo-cd: manifests/base/."""
    controller = stateful_set("application-controller", volumes=on_disk("argocd-home"))
    return Shape([controller, deployment("repo-server", volumes=on_disk("gpg-keyring", "tmp")), deployment("redis")])


def kube_prometheus(_: Site) -> Shape:
    """prometheus-operator/kube-prometheus: manifests/."""
    return Shape(
        [
            stateful_set("prometheus", 2, volumes=[*on_disk("db"), *in_memory("config-out")]),
            budget("prometheus", minAvailable=1),
            stateful_set("alertmanager", 3, volumes=[*on_disk("db"), *in_memory("config-out")]),
            budget("alertmanager", maxUnavailable=1),
            deployment("prometheus-adapter", 2, rolling(1, 1), volumes=on_disk("tmpfs")),
            budget("prometheus-adapter", minAvailable=1),
            deployment("grafana", volumes=on_disk("grafana-storage")),
            daemon_set("node-exporter", hostNetwork=True, volumes=host_paths("/", "/sys"), tolerations=EVERY_TAINT),
        ]
    )


def istio(_: Site) -> Shape:
    """istio/istio: manifests/charts/istio-control/istio-discovery/, and the volumes of an injected sidecar."""
    istiod = deployment("istiod", strategy=rolling("100%", "25%"), volumes=in_memory("local-certs"))
    meshed = deployment("meshed", 2, volumes=[*in_memory("istio-envoy"), *on_disk("istio-data")])
    return Shape([istiod, budget("istiod", minAvailable=1), meshed])


def longhorn(site: Site) -> Shape:
    """longhorn/longhorn-manager: controller/instance_manager_controller.go and kubernetes_pdb_controller.go."""
    socket = host_paths("/var/lib/kubelet/plugins/driver.longhorn.io")
    host = host_paths("/", "/var/lib/longhorn/engine-binaries/", "/var/lib/longhorn/unix-domain-socket/")
    objects = [deployment("csi-attacher", 3, volumes=socket), budget("csi-attacher", minAvailable=1)]
    for name in site.names:
        manager = pod(name, "instance-manager", {"node": name}, nodeName=name, restartPolicy="Never", volumes=host)
        # Another group than Longhorn's, so that only the budget tells the pod from a batch job's.
        objects += [owned_by(manager, "storage.example.test/v1", "InstanceManager", name)]
        objects += [budget("", name, selector={"matchLabels": {"node": name}}, minAvailable=1)]

    def operate() -> None:
        cordoned = [node.name for node in nodes(site.kube, site.names) if node.spec.unschedulable]
        site.kube.delete(resources.DISRUPTION_BUDGETS, cordoned, namespace=site.name)

    return Shape(objects, operate)


def rook(site: Site) -> Shape:
    """rook/rook: pkg/operator/ceph/cluster/, with storage on the hosts."""
    logs = ("/var/lib/rook/rook-ceph/log", "/var/lib/rook/rook-ceph/crash")
    storage = host_paths("/dev", "/run/udev", "/var/lib/rook", *logs)
    objects = [deployment("mgr", strategy=RECREATE, volumes=host_paths(*logs)), budget("mgr", maxUnavailable=1)]
    for number, name in enumerate(site.names):
        osd = deployment(f"osd-{number}", strategy=RECREATE, volumes=storage, nodeSelector={HOSTNAME: name})
        osd["spec"]["template"]["metadata"]["labels"]["daemon"] = "osd"
        objects.append(osd)
    return Shape([*objects, budget("", "osd", selector={"matchLabels": {"daemon": "osd"}}, maxUnavailable=1)])


def cloudnative_pg(site: Site) -> Shape:
    """cloudnative-pg/cloudnative-pg: pkg/specs/, and the switchover in docs/src/kubernetes_upgrade.md."""
    owner = ("postgresql.cnpg.io/v1", "Cluster", "pg")
    scratch = [*on_disk("scratch-data"), *in_memory("shm")]
    instances = [owned_by(pod(f"pg-{n}", "pg", volumes=[*claim(f"rwo-pg-{n}"), *scratch]), *owner) for n in (1, 2, 3)]
    roles = ("primary", "replica")
    budgets = [budget("", f"pg-{role}", selector={"matchLabels": {"role": role}}, minAvailable=1) for role in roles]

    def operate() -> None:
        _recreate(site, instances)
        schedulable = {node.name for node in nodes(site.kube, site.names) if not node.spec.unschedulable}
        running = site.pods("pg")
        primary = max(
            running, key=lambda pod: (pod.spec.node in schedulable, pod.metadata.labels.get("role") == "primary")
        )
        for each in running:
            role = "primary" if each is primary else "replica"
            if each.metadata.labels.get("role") != role and not each.metadata.deleted:
                site.kube.patch(
                    resources.PODS, each.metadata.name, {"metadata": {"labels": {"role": role}}}, namespace=site.name
                )

    return Shape([*instances, *(owned_by(each, *owner) for each in budgets)], operate)


def strimzi(site: Site) -> Shape:
    """strimzi/strimzi-kafka-operator: install/cluster-operator/, and PodDisruptionBudgetUtils.java."""
    owner = ("core.strimzi.io/v1beta2", "StrimziPodSet", "kafka")
    scratch = in_memory("strimzi-tmp")
    brokers = [
        owned_by(pod(f"kafka-{n}", "kafka", volumes=[*claim(f"rwo-kafka-{n}"), *scratch]), *owner) for n in range(3)
    ]
    others = [owned_by(budget("kafka", minAvailable=2), *owner), deployment("strimzi", volumes=scratch)]
    return Shape([*brokers, *others], lambda: _recreate(site, brokers))


def _recreate(site: Site, wanted: list[Json]) -> None:
    existing = {pod.metadata.name for pod in site.pods()}
    site.create(*(body for body in wanted if body["metadata"]["name"] not in existing))


def ack(_: Site) -> Shape:
    """The release notes of ACK's CoreDNS, and kubernetes-sigs/alibaba-cloud-csi-driver: deploy/charts/."""
    dns = deployment("coredns", 2, affinity=apart("coredns"), topologySpreadConstraints=spread("coredns", ZONE))
    return Shape([dns, deployment("csi-provisioner", 2, rolling(0, 1), volumes=on_disk("disk-provisioner-dir"))])


def tke(_: Site) -> Shape:
    """TKE's guide to DNS, and TencentCloud/kubernetes-csi-tencentcloud: deploy/cbs/kubernetes/."""
    storage = deployment("csi-cbs-controller", 2, hostNetwork=True, volumes=on_disk("socket-dir"))
    return Shape([deployment("coredns", 2, affinity=apart("coredns")), storage])


def eks(_: Site) -> Shape:
    """eksctl-io/eksctl: pkg/addons/default/assets/, and kubernetes-sigs/aws-ebs-csi-driver: deploy/kubernetes/base/."""
    dns = deployment("coredns", 2, rolling("25%", 1), tolerations=CRITICAL)
    storage = deployment("ebs-csi-controller", 2, tolerations=CRITICAL, volumes=on_disk("socket-dir"))
    return Shape([dns, budget("coredns", maxUnavailable=1), storage, budget("ebs-csi-controller", maxUnavailable=1)])


def gke(_: Site) -> Shape:
    """A published dump of kube-system of 2023."""
    metrics = deployment("metrics-server", tolerations=CRITICAL, volumes=on_disk("tmp-dir"))
    dns = deployment("kube-dns", 2, rolling("10%", 0), tolerations=CRITICAL)
    return Shape([dns, metrics, deployment("konnectivity-agent", 3, tolerations=CRITICAL)])


def aks(_: Site) -> Shape:
    """Published dumps of kube-system; the numbers of the budgets are not verified."""
    objects = []
    for name, volume in (("coredns", "tmp"), ("metrics-server", "tmp-dir")):
        objects += [deployment(name, 2, tolerations=CRITICAL, volumes=on_disk(volume)), budget(name, minAvailable=1)]
    return Shape(objects)


# By the name in the manual's table.
SHAPES: dict[str, Callable[[Site], Shape]] = {
    "ingress-nginx": ingress_nginx,
    "MetalLB": metallb,
    "metrics-server": metrics_server,
    "cert-manager": cert_manager,
    "Argo CD": argo_cd,
    "kube-prometheus": kube_prometheus,
    "Istio": istio,
    "Longhorn": longhorn,
    "Rook": rook,
    "CloudNativePG": cloudnative_pg,
    "Strimzi": strimzi,
    "ACK": ack,
    "TKE": tke,
    "EKS": eks,
    "GKE": gke,
    "AKS": aks,
}
