"""Moved to history."""

from scaler.engine.history import chains

__all__ = ["chains"]
