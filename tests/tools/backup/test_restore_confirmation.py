"""What `backup confirm` concludes."""

from etcdscope.tools.backup.restoring.results import RestoreCheck
from etcdscope.tools.backup.restoring.text import confirmation_lines


def test_a_confirmed_restore_claims_nothing_about_controllers_and_kubelets():
    *_, conclusion = confirmation_lines([RestoreCheck(True, "API server cp-1 is ready.")])

    assert "Other clients were not checked." in str(conclusion)
