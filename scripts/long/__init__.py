"""``make long``: run the long tests by part, two parts at a time, and remember what has passed."""
