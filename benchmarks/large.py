"""The part "large": status and add-node with few and with thousands of Nodes."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Any

from benchmarks.contenders import with_scaler
from benchmarks.crowd import LABEL, PREFIX, Crowd, fence
from benchmarks.quiet import wait_until_idle
from scaler.clients.kube import resources

if TYPE_CHECKING:
    from benchmarks.bed import Bed
    from benchmarks.samples import Recorder, Sample

FEW = 5
# The first finds an inventory that was just edited.
_STATUS = ("first status", "status", "status", "status")


def measure(recorder: Recorder, rounds: int, bed: Bed, many: int, *, restore: bool) -> None:
    """Measure with FEW and with ``many`` Nodes; with ``restore``, remove those without hosts afterwards."""
    recorder.results.kubernetes = bed.cluster.settings.kubernetes_version
    new, peer = bed.workers[:2]
    crowd = Crowd(bed.lab.name)
    bed.standby()
    with_scaler(bed, [peer])
    inventory = bed.cluster.hosts_file.read_bytes()
    real = len(bed.kube.get(resources.NODES, labels=f"!{LABEL}", metadata_only=True))
    try:
        # The sizes do not alternate, since it takes minutes to create or to delete the Nodes.
        for count in chain(recorder.turns(rounds, [FEW]), recorder.turns(rounds, [many])):
            bed.reset([new])
            bed.cluster.hosts_file.write_bytes(inventory)
            crowd.resize(count - real)
            wait_until_idle()
            for case, sample in zip(_STATUS, _status(bed, count), strict=True):
                recorder.add(case, count, sample)
            wait_until_idle()
            with fence() as packets:
                sample = with_scaler(bed, [new])
                sample.figures["packets"] = packets()
            recorder.add("add-node", count, sample)
    finally:
        if restore:
            crowd.resize(0)


def _status(bed: Bed, count: int) -> list[Sample]:
    """Time status as text. A run is complete if it counts all Nodes, and a further one as JSON is complete."""
    argv, samples = ["status", "--cluster", bed.scaler.inventory], []
    for _ in _STATUS:
        with fence() as packets:
            done, sample = bed.scaler.timed(*argv)
            sample.figures |= {"complete": f"nodes: {count} of {count} Ready" in done.out, "packets": packets()}
        samples.append(sample)
    if not is_complete(bed.scaler.run(*argv, succeeds=False).data, count):
        for sample in samples:
            sample.figures["complete"] = False
    return samples


def is_complete(status: dict[str, Any], count: int) -> bool:
    """Return whether the output of status has ``count`` Ready Nodes, and could read all but the missing hosts."""
    unread = [each for each in status["unknown"] if not each["what"].startswith(f"certificates of {PREFIX}")]
    return sum(node["ready"] for node in status.get("nodes") or ()) == count and not unread
