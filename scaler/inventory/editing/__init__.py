"""Edit the text of an inventory, so that comments and all other lines stay as they are."""
