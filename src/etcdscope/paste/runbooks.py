"""The former home of ``fit_to``, until its callers import it from ``runbooks.incidents``."""

from etcdscope.runbooks.incidents import fit_to

__all__ = ["fit_to"]
