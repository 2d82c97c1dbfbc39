"""How another installer sets up the hosts of a cluster: the format of the data files in this package."""

from __future__ import annotations

import posixpath
from importlib.resources import files
from typing import TYPE_CHECKING, Literal

import yaml
from pydantic import Field

from scaler.lab.layouts import DEFAULTS, LabChoices, LabRuntime
from scaler.model.base import Value

if TYPE_CHECKING:
    from scaler.lab.layouts import LabLayout

Group = Literal["first_master", "masters", "workers", "etcd", "balancers", "nodes", "all"]


class Programs(Value):
    """Binaries, and the directory in which they are. One that the lab does not build is a copy of a ``stand_in``."""

    to: str
    names: tuple[str, ...]
    stand_in: str = ""
    # If set, only clusters with this runtime have the binaries.
    runtime: LabRuntime | None = None
    hosts: Group = "nodes"


class LayoutCa(Value):
    """A CA; its certificate and key are on ``hosts``, and with the same names in the directories of ``copies``."""

    certificate: str
    key: str
    name: str
    organization: str = "k8s"
    rsa: bool = False
    hosts: Group = "all"
    copies: dict[str, Group] = Field(default={})

    @property
    def places(self) -> list[tuple[str, str, Group]]:
        """Return each path of the certificate, with that of the key and the hosts that have both."""
        certificate, key = map(posixpath.basename, (self.certificate, self.key))
        copies = [(f"{to}/{certificate}", f"{to}/{key}", hosts) for to, hosts in self.copies.items()]
        return [(self.certificate, self.key, self.hosts), *copies]


class Certificate(Value):
    """A certificate with its key; ``sans`` are names and addresses, separated by blanks."""

    certificate: str
    key: str
    name: str
    organization: str = ""
    sans: str = ""
    ca: str = "ca"
    authority_key_id: bool = True
    ns_cert_type_client: bool = False
    hosts: Group = "nodes"


class LayoutFile(Value):
    """A text file."""

    text: str
    secret: bool = False
    hosts: Group = "nodes"


class Image(Value):
    """An image with programs of the store; with ``tools`` it also has iptables and the like."""

    name: str
    programs: tuple[str, ...]
    tools: bool = False


class NodeKind(Value):
    """What the installer sets on the Nodes of a role."""

    labels: dict[str, str] = Field(default={})
    cordoned: bool = False
    pod_cidr: bool = True


class Layout(Value):
    """How an installer sets up the hosts of a cluster. Texts are Jinja templates.

    The group ``nodes`` has the hosts of the roles in the field ``nodes``. The runtime starts first. Then come the
    command ``init`` and the units of ``control_plane`` on masters, the command ``join`` on workers, ``units`` on all
    nodes, and ``units_of_masters``. ``kubeconfig`` is the administrator's.
    """

    programs: tuple[Programs, ...]
    images: tuple[Image, ...] = ()
    cas: dict[str, LayoutCa] = Field(default={})
    certificates: tuple[Certificate, ...] = ()
    # If the installer keeps Calico's data in the cluster's etcd: the certificate with which Calico logs in.
    calico_etcd_client: Certificate | None = None
    files: dict[str, LayoutFile]
    # Directories that only root may enter, with the hosts that have them.
    private_directories: dict[str, Group] = Field(default={})
    nodes: dict[Group, NodeKind]
    # The options of lab up that not every layout takes, and the units of load balancers.
    options: tuple[str, ...] = ()
    balancer_units: tuple[str, ...] = ()
    dual_stack: bool = False
    objects: str = ""
    kubeconfig: str = "/root/.kube/config"
    # If not, the kubeconfig moves to the lab's directory on this machine at the end.
    kubeconfig_stays: bool = True
    # The name by which the components reach the API, in place of an address.
    api_name: str = ""
    single_master: bool = False
    # The layout's files set up the pod network, and there is no cluster DNS.
    own_network: bool = False
    # The registry also has the images that the first nodes import.
    pulls_images: bool = False
    # A shell script for each host, after the start of the runtime.
    script: str = ""
    init: str = ""
    join: str = ""
    control_plane: tuple[str, ...] = ()
    units: tuple[str, ...]
    units_of_masters: tuple[str, ...] = ()

    def directory_of(self, program: str) -> str:
        """Return the directory of ``program`` on the hosts."""
        return next(each.to for each in self.programs if program in each.names)


def read(name: LabLayout, choices: LabChoices = DEFAULTS) -> Layout:
    """Return the layout called ``name``, with the files, units and objects of the chosen parts."""
    by_name = {
        each: yaml.safe_load(files(__package__).joinpath(f"{each}.yaml").read_text(encoding="utf-8"))
        for each in (*choices.parts, name.value)
    }
    if by_name[name.value].get("own_network"):
        by_name.pop("bridge", None)
    parts = list(by_name.values())
    layout = parts[-1] | {
        "programs": [each for each in parts[-1]["programs"] if each.get("runtime") in {None, choices.runtime}],
        "files": {path: file for part in parts for path, file in part.get("files", {}).items()},
        "units": [unit for part in parts for unit in part.get("units", ())],
        "objects": "---\n".join(part["objects"] for part in parts if "objects" in part),
    }
    if choices.network.component != "calico":
        layout["calico_etcd_client"] = None
    elif client := layout.get("calico_etcd_client"):
        layout["certificates"].append(client)
    return Layout.model_validate(layout)
