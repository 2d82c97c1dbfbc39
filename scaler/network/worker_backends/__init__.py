"""The sections of HAProxy and nginx that send traffic to nodes: read them, compare them, and edit their servers."""
