"""``scaler reboot`` and ``scaler repair``: reboot hosts, and repair workers that are not Ready."""
