"""Keep and restore the files that an upgrade replaces."""
