"""Build hosts: from scaler's templates, or from a reference host of an adopted cluster."""
