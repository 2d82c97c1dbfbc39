"""A webhook and an aggregated API behind one Service of the fake API server."""

from __future__ import annotations

CLUSTER_IP, POD_IP = "10.96.7.7", "10.244.211.7"
_SERVICE = {"namespace": "policy", "name": "gate"}


def add_webhook(kube):
    kube.add("Service", "gate", "policy", spec={"clusterIP": CLUSTER_IP, "ports": [{"port": 443}]})
    address = {"ip": POD_IP, "targetRef": {"name": "gate-0"}}
    kube.add("Endpoints", "gate", "policy", subsets=[{"addresses": [address], "ports": [{"port": 8443}]}])
    kube.add("MutatingWebhookConfiguration", "gate", webhooks=[{"name": "gate", "clientConfig": {"service": _SERVICE}}])


def add_aggregated_api(kube, api_version, failing_at):
    """Register an API whose server the API servers ``failing_at`` do not reach."""
    group, version = api_version.split("/")
    kube.add("APIService", f"{version}.{group}", spec={"group": group, "version": version, "service": _SERVICE})
    kube.unavailable[f"/apis/{api_version}"] = failing_at
