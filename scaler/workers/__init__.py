"""Add, remove, replace and scale the workers of a self-managed cluster."""
