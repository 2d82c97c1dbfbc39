"""Bring what an earlier release has stored into today's form. No other package knows that earlier releases exist."""
