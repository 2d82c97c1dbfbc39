"""Replace a master by another in one plan, made of the plans that remove and add a master.

A permanently lost master is removed first, since no member is added while a voting member is down. A running master is
removed after the new master serves, so that there are never fewer masters than before.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


CHANGE = "replace-master"


def plan(cluster: Cluster, removal: Plan, addition: Plan | None) -> Plan:
    """Return both plans as one; ``addition`` is None, or empty, if the new master is a master already."""
    joining = addition.hosts if addition else ()
    added = addition.steps if addition else ()
    remove_first = bool(removal.dead)
    warnings = [*removal.warnings, *(addition.warnings if addition else ())]
    if addition and joining and removal.hosts:
        # The number of members after the first half does not stay.
        first_half = removal if remove_first else addition
        passing = [each for each in first_half.warnings if each.cause == "even-members"]
        warnings = [each for each in warnings if each not in passing]
    return Plan(
        change=CHANGE,
        cluster=cluster.name,
        hosts=(*removal.hosts, *joining) if remove_first else (*joining, *removal.hosts),
        steps=(*removal.steps, *added) if remove_first else (*added, *removal.steps),
        present=removal.present,
        warnings=tuple(dict.fromkeys(warnings)),
        spared=removal.spared,
        untouched=addition.untouched if addition else removal.untouched,
        # A new master that fails is rolled back. A master that was removed stays removed.
        on_failure="undo",
        adds_to="masters",
        removes_from="masters",
        joins=tuple(host.name for host in joining),
        dead=removal.dead,
        drain=removal.drain,
        identities=removal.identities | (addition.identities if addition else {}),
        pods=(*removal.pods, *(addition.pods if addition else ())),
        rejoins=addition.rejoins if addition else {},
        inherited_variables=addition.inherited_variables if addition else {},
        file_sources=addition.file_sources if addition else {},
        dns_nodes=addition.dns_nodes if addition else (),
        from_master=addition and addition.from_master,
        from_model=addition and addition.from_model,
        entries=(addition and addition.entries) or removal.entries,
        without_api=removal.without_api,
        endpoint_moves=removal.endpoint_moves,
    )
