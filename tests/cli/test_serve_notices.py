"""What `serve` says at its start."""

from etcdscope.cli.monitor.serve import _without_data_dir


def test_an_agent_with_receivers_warns_that_a_restart_repeats_or_loses_messages():
    assert "repeats the message" in _without_data_dir(notifies=True)
    assert "warning" not in _without_data_dir(notifies=False)
