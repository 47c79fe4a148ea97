"""The fault benchmark: how soon etcdscope names each fault, and what else it reports.

Real clusters in network namespaces, real faults, and etcdscope as a process of its own.
``table.py`` lists the faults, ``works.py`` the planned work.

    python -m bench.faults --help
"""
