"""Add, remove, scale and prepare workers."""
