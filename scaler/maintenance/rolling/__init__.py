"""The rollout of apply and upgrade, and what they share with reboot, so that none of them imports another one."""
