"""Read the installed components for an upgrade."""
