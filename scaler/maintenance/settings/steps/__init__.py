"""Steps that write new settings, restart their services, and roll them back."""
