"""Read the schedules of jobs: their formats, their times, and the clock changes of their time zones."""
