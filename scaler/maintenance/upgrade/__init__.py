"""Plan the upgrade of a cluster that scaler built."""
