"""Run playbooks, and render their templates."""
