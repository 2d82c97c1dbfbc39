"""Steps that move a cluster to another API endpoint."""
