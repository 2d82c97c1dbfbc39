"""Write, check and show inventories: the commands of scaler inventory."""
