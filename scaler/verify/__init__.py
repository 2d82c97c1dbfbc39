"""The command scaler verify; its checks are in smoke_tests/."""
