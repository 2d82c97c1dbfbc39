"""Copy binaries and images to hosts on standby: scaler prefetch."""
