"""List the certificates of a cluster, and approve serving certificates; maintenance/certs renews them."""
