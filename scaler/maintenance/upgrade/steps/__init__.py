"""Steps that replace the binaries of running components."""
