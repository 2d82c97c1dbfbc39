"""Former place of a step."""

from scaler.steps.workers.issue_credentials import ISSUE_CERTIFICATES

__all__ = ["ISSUE_CERTIFICATES"]
