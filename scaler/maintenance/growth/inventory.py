"""Keep the inventory true while a control plane grows."""

lazy from pathlib import Path

from scaler.change.commit import InventoryEdits
from scaler.clients.local import text
from scaler.inventory import api_endpoint
from scaler.inventory.editing import variable_edits
from scaler.inventory.editing.yaml_file import YamlFile
from scaler.inventory.sources import Sources
from scaler.session.refused_commands import CONTROL_PLANE
lazy from scaler.model.inventory import Cluster, EtcdClient
lazy from scaler.model.plans.plan import Plan

_CLIENT, _REFUSED = "etcd_client", "refused_commands"


def edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the files that get another etcd_client, for --commit."""
    del plan
    sources = Sources(cluster.hosts_file, cluster.directory)
    return InventoryEdits([each.path for each in sources.definitions(_CLIENT)])


def set_etcd_client(cluster: Cluster, present: EtcdClient, wanted: EtcdClient, *, write: bool = True) -> None:
    """Change the keys of etcd_client that differ; the opposite change gives the same file again."""
    values: dict[str, str | bool | None] = {}
    for key in ("plain_http", "loopback"):
        if getattr(wanted, key) != getattr(present, key):
            values[key] = getattr(wanted, key)
    for key in ("ca", "certificate", "key"):
        values[key] = None if wanted.plain_http else getattr(wanted, key)
    with api_endpoint.reporting_file_errors():
        api_endpoint.write_files(variable_edits.with_keys(cluster, _CLIENT, values), write=write)


def delete_workarounds(cluster: Cluster) -> None:
    """Delete what ``adopt`` wrote because of the obstacles that add-master has now removed."""
    settings = cluster.settings
    with api_endpoint.reporting_file_errors():
        contents = _without_refusals(cluster)
        # The name was that of the first master, which later ones need not have.
        if api_endpoint.server_of(settings.admin_kubeconfig) == settings.api_endpoint:
            contents |= api_endpoint.without_server_name(settings.admin_kubeconfig)
        api_endpoint.write_files(contents, write=True)


def _without_refusals(cluster: Cluster) -> dict[Path, str]:
    """Return the new text of the file with refused_commands, unless that was moved out of a file of variables."""
    contents = {}
    for variable in Sources(cluster.hosts_file, cluster.directory).definitions(_REFUSED):
        if isinstance(variable.value, str):
            continue
        file = YamlFile(text.read(variable.path))
        if _REFUSED not in file.keys(()):
            continue
        refused = file.keys((_REFUSED,))
        if set(refused) <= set(CONTROL_PLANE):
            file.take((), _REFUSED)
        else:
            for command in set(refused).intersection(CONTROL_PLANE):
                file.take((_REFUSED,), command)
        contents[variable.path] = str(file)
    return contents
