"""Reboot hosts, and repair workers that are not Ready."""
