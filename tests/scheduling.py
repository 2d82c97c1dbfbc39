"""Which tests are left to ``make long``, and which process runs a test."""

from __future__ import annotations

import hashlib
import re
from collections import defaultdict
from typing import Any

import pytest
from xdist.scheduler import LoadScopeScheduling

from scaler.cloud.providers import kinds

_PROVIDER = re.compile(rf"(?:/test_|\[)({'|'.join(kinds())})(?=[]_.-])")
# These run scaler_bundle on this machine, where each operation deletes the results of the others.
_ON_THIS_MACHINE = ("tests/golden/test_bundle_played.py", "tests/golden/test_edited_files.py")
_SHARED_CLUSTER = "shared cluster"
_OWN_CLUSTERS = ("tests/lab/test_adopt.py",)


class OneClusterEach(LoadScopeScheduling):  # type: ignore[misc]
    """Keeps the tests of one cluster or cloud in one process, which builds it once; others by file."""

    def _split_scope(self, nodeid: str) -> str:
        if nodeid.startswith(_ON_THIS_MACHINE):
            return "this machine"
        if nodeid.startswith("tests/lab/") and not nodeid.startswith(_OWN_CLUSTERS):
            return _SHARED_CLUSTER
        found = _PROVIDER.search(nodeid)
        return found[1] if found else nodeid.partition("::")[0]

    def _assign_work_unit(self, node: Any) -> None:
        # The longest start first, or one process would be idle at the end.
        for scope in reversed((_SHARED_CLUSTER, *_OWN_CLUSTERS)):
            if scope in self.workqueue:
                self.workqueue.move_to_end(scope, last=False)
        super()._assign_work_unit(node)


def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LoadScopeScheduling | None:
    return OneClusterEach(config, log) if config.getoption("dist") == "loadscope" else None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    """Add the markers that follow from a test's fixtures and kind, and from the samples of tables."""
    tables = defaultdict(list)
    for item in items:
        if "api_server" in item.fixturenames:
            item.add_marker("api_server")
        markers = {each.name for each in item.iter_markers()}
        if markers & {"lab", "cloud"} and markers.isdisjoint({"gate", "quick"}):
            item.add_marker("long")
        if (marker := item.get_closest_marker("sampled")) and not item.get_closest_marker("long"):
            tables[item.path, item.originalname, marker.kwargs["every"]].append(item)
    for (*_, every), cases in tables.items():
        # Every fourth case in order could be the same column of each row.
        cases.sort(key=lambda case: hashlib.sha256(case.name.encode()).digest())
        for case in cases[max(1, len(cases) // every) :]:
            case.add_marker("long")
