"""Remove workers: scaler remove-node."""
