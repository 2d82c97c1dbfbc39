"""Compare the files of installed hosts with those that the inventory describes; ``hosts`` is the entry."""
