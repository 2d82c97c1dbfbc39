"""Read the certificates in a file."""

import time

from scaler.host.common import CERTIFICATE, Json, read_text


def read_certificates(path: str) -> Json:
    """Return the certificates of a file, without a key that the file may have."""
    return {"certificates": CERTIFICATE.findall(read_text(path)), "time": time.time()}
