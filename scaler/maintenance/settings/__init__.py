"""Bring the settings of the inventory to hosts that scaler has installed: one round of ``scaler apply``."""
