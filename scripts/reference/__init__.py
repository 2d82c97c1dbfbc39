"""Generate the marked blocks of the pages in docs/reference: make reference."""
