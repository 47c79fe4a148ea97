import json

import jsonschema
import pytest

from etcdscope.cli import main
from etcdscope.tools.backup.results import schema


@pytest.fixture
def verify(capsys):
    def run(*words):
        code = main(["backup", "verify", "--json", *map(str, words)])
        printed = json.loads(capsys.readouterr().out)
        jsonschema.validate(printed, schema())
        return code, printed["snapshots"]

    return run
