"""A node imports an image that is named by the digest of an index, and runs it without a registry."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import yaml

from scaler.clients.local.files import sha256
from scaler.clients.local.store import add_digests
from scaler.lab.components.store import architecture_here
from tests.digest_images import store_by_digest
from tests.lab.inventory_edits import set_variables
from tests.lab.judge import assert_cluster_works
from tests.lab.workloads import existing, manifest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


@pytest.fixture
def image(cluster: Cluster, tmp_path: Path) -> Iterator[str]:
    """The name of busybox by digest, which the inventory has as after ``scaler offline import``."""
    cluster.have_workers()
    digests = cluster.where.inventory / "binaries.sha256"
    originals = {path: path.read_bytes() for path in (cluster.variables, digests)}
    variables = yaml.safe_load(cluster.variables.read_text())
    store = tmp_path / "store"
    store.mkdir()
    for component in Path(variables["binaries"]).iterdir():
        (store / component.name).symlink_to(component)
    (busybox,) = [path for path in variables["images"] if path.endswith("/busybox.tar")]
    imported = store_by_digest(store, store / busybox, architecture_here())
    archive = imported.path(architecture_here())
    add_digests(digests, {archive: sha256(store / archive)})
    set_variables(cluster, binaries=str(store))
    yield imported.name
    for path, content in originals.items():
        path.write_bytes(content)
    cluster.pristine()


def test_a_new_worker_runs_an_image_whose_index_has_a_compatible_platform(cluster: Cluster, image: str) -> None:
    cluster.does("add-node", "n1")

    container = {"name": "main", "image": image, "imagePullPolicy": "Never", "command": ["sleep", "9999"]}
    pod = manifest("v1", "Pod", "by-digest", nodeName="n1", terminationGracePeriodSeconds=0, containers=[container])
    with existing(cluster, pod):
        cluster.kubectl("wait", "pod/by-digest", "--for=condition=Ready", "--timeout=50s")
    assert_cluster_works(cluster)
