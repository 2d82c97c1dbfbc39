"""The files of jobs that the README and the how-to print."""

from __future__ import annotations

import re
from pathlib import Path
from textwrap import dedent
from typing import Any

import yaml

ROOT = Path(__file__).parents[3]
README = ROOT / "README.md"
HOW_TO = ROOT / "docs/how-to/schedule-jobs.md"
BACKUP = ROOT / "docs/how-to/back-up-and-restore-etcd.md"


def printed(page: Path, key: str = "jobs") -> list[Any]:
    """Return the YAML blocks of a page that have ``key``."""
    blocks = re.findall(r"(?s)```yaml\n(.*?)```", page.read_text("utf-8"))
    documents = (yaml.safe_load(dedent(block)) for block in blocks)
    return [document for document in documents if key in document]


def example(name: str) -> Any:
    """Return the content of a ``jobs.yaml``; each printed job is in one of them."""
    (readme,) = printed(README)
    first, autoscaler, *other_pools = printed(HOW_TO)
    for document in other_pools:
        first["jobs"] |= document["jobs"]
    return {"readme": readme, "how-to": first, "autoscaler": autoscaler}[name]
