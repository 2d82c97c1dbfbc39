"""Read the schedules of jobs: their formats, their times by systemd, and the clock changes of their time zones."""
