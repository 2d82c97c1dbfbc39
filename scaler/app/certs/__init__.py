"""List and renew the certificates of a cluster."""
