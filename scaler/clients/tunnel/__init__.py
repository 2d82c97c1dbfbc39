"""Reach API servers through SSH, where this machine does not reach them directly."""
