"""``scaler certs``: list and renew certificates, and approve those of kubelets."""
