"""The parts of an image's name. This also runs on the controller."""

import re
from typing import Tuple


def split_image(image: str) -> Tuple[str, str, str, str]:
    """Return registry, repository, tag and digest of an image; the last two may be empty."""
    registry, name, tag, pinned = re.findall(r"^(?:(localhost|[^/]*[.:][^/]*)/)?([^:@]+):?([^@]*)@?(.*)", image)[0]
    registry = registry or "docker.io"
    name = "library/" + name if registry == "docker.io" and "/" not in name else name
    return registry, name, tag, pinned
