"""Read the installed components for an upgrade, and keep and restore the files that it replaces."""
