"""``make conformance``: the conformance tests of Kubernetes, on a lab cluster that scaler has built."""
