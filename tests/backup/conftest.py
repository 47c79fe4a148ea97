import json

import jsonschema
import pytest

from etcdscope.backup.results import schema
from etcdscope.cli import main


@pytest.fixture
def verify(capsys):
    def run(*words):
        code = main(["backup", "verify", "--json", *map(str, words)])
        printed = json.loads(capsys.readouterr().out)
        jsonschema.validate(printed, schema())
        return code, printed["snapshots"]

    return run
