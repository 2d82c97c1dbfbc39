"""``scaler restore``: restore a control plane that has lost quorum, its data, or its masters."""
