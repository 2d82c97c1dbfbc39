"""The objects by which a CNI is recognised."""

from __future__ import annotations

import json
from typing import Any

from tests.fakes.networks import ObjectsApi

JsonObject = dict[str, Any]


def daemonset(name: str, image: str, container: str, namespace: str = "kube-system") -> JsonObject:
    containers = [{"name": container, "image": image, "args": ["--ip-masq", "--kube-subnet-mgr"]}]
    meta = {"name": name, "namespace": namespace}
    return {"kind": "DaemonSet", "metadata": meta, "spec": {"template": {"spec": {"containers": containers}}}}


def config(name: str, namespace: str, data: dict[str, str]) -> JsonObject:
    return {"kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}, "data": data}


def flannels(backend: JsonObject, network: str = "10.244.0.0/16", namespace: str = "kube-flannel") -> ObjectsApi:
    conf = json.dumps({"Network": network, "EnableNFTables": False, "Backend": backend})
    image = "docker.io/flannel/flannel:v0.22.0"
    return ObjectsApi(
        [
            daemonset("kube-flannel-ds", image, "kube-flannel", namespace),
            config("kube-flannel-cfg", namespace, {"cni-conf.json": "{}", "net-conf.json": conf}),
        ]
    )
