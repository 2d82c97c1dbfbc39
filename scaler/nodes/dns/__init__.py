"""Keep the cluster's DNS spread over nodes."""
