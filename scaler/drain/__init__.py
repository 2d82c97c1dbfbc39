"""Take nodes out of service and put them back: forecast, eviction and traffic."""
