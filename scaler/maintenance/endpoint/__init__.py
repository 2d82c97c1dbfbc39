"""Plan the move of a cluster to another API endpoint."""
