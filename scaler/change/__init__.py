"""What every change goes through between its plan and its result: lock, checks, run and commit."""
