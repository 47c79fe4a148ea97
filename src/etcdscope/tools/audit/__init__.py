"""`audit`: the security checks, and in ``review`` its other sections. It only reads."""
