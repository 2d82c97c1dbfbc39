"""Verify the certificates that a host gets from servers; ``host/tls.py`` is the host's side."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING

from pydantic import AwareDatetime, ValidationError

from scaler.clients import trust
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from scaler.clients.ssh import SshResult

_REPORT = re.compile(r"scaler-verify: (.*)\n?")
# Behind a load balancer, each run may meet the certificate of another master.
_MOST_RUNS = 10


class _Report(Value):
    digest: str
    chain: tuple[str, ...]
    cas: tuple[str, ...]
    name: str
    time: AwareDatetime
    # By OpenSSL; the script has then used the connection.
    accepted: bool

    def verdict(self) -> dict[str, str]:
        """Return why the certificate is refused, and the remedy; empty if it is valid."""
        # By the host's clock, as its kubelet will.
        fault = trust.find_fault(self.chain, self.cas, self.name, self.time)
        if fault is None:
            return {}
        # Before Python 3.10, a host does not report the intermediate CAs of an accepted chain.
        may_be_incomplete = fault.lacks_issuer and (len(self.chain) == 1 or not self.cas)
        if self.accepted and (fault.undecided or may_be_incomplete):
            return {}
        return {"why": fault.message, "remedy": fault.remedy}


def run_with_verdicts(run: Callable[[Mapping[str, object]], SshResult]) -> SshResult:
    """Run a script, and again with the verdicts on the certificates that it reports, until no verdict is new to it."""
    verdicts: dict[str, dict[str, str]] = {}
    for _ in range(_MOST_RUNS):
        result, known = run(verdicts), len(verdicts)
        with suppress(ValidationError):
            for report in map(_Report.model_validate_json, _REPORT.findall(result.err)):
                verdict = report.verdict()
                if verdict or not report.accepted:
                    verdicts[report.digest] = verdict
        if len(verdicts) == known:
            break
    return result._replace(err=_REPORT.sub("", result.err))
