"""What a person gets from etcdscope, and from Prometheus with the etcd-mixin and Alertmanager.

`rows.py` lists the faults and the harmless events, `run.py` carries them out, and `judge.py`
evaluates the messages. README.md has the method.
"""
