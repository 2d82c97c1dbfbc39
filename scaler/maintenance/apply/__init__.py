"""``scaler apply``: make the cluster match its inventory, in rounds that are each an ordinary plan and run."""
