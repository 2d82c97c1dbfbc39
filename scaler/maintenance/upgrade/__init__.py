"""``scaler upgrade``: upgrade a cluster that scaler built, and bring its API back after an interruption."""
