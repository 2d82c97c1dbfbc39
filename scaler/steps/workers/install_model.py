"""Former place of a step."""

from scaler.steps.workers.install_worker import INSTALL_MODEL

__all__ = ["INSTALL_MODEL"]
