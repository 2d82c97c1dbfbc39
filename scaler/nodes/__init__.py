"""What workers, masters and the machines of clouds share as nodes."""
