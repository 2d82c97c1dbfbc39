"""Read facts about hosts: their components, certificates, credentials and network settings."""
