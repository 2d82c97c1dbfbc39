"""The installer's part of a plan: how new nodes and masters get their files."""

from typing import TYPE_CHECKING, Literal, NamedTuple

lazy from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.model.plans.plan import FromMaster, FromModel, NodeEntries


class NodeBuild(NamedTuple):
    """How new nodes get their credentials and files, and the data that the steps need for that."""

    method: Literal["templates", "model"] = "templates"
    source: FromModel | None = None
    entries: NodeEntries | None = None
    warnings: tuple[Finding, ...] = ()


BUILD_FROM_TEMPLATES = NodeBuild()


class MasterBuild(NamedTuple):
    """The installer's part of a plan that adds masters or etcd members; the defaults are for scaler's templates.

    ``node`` says how a master's node is installed; it is None if masters are no Nodes.
    ``leftovers`` are paths that a new host must not have yet. The plan records the two sources and the ``entries``.
    """

    node: NodeBuild | None = BUILD_FROM_TEMPLATES
    source: FromMaster | None = None
    node_source: FromModel | None = None
    entries: NodeEntries | None = None
    leftovers: tuple[str, ...] = ()
    untouched: str = ""
    warnings: tuple[Finding, ...] = ()


TEMPLATES = MasterBuild()
WITHOUT_NODE = MasterBuild(node=None)
