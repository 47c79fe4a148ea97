"""`rules`: alerting rules for Prometheus, made from the detectors, and a review of yours."""
