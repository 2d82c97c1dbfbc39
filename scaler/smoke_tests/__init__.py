"""Test nodes with pods: after each join, and for scaler verify."""
