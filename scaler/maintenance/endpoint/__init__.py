"""``scaler set-endpoint``: move a cluster to another API endpoint."""
