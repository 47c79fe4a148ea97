"""The generated write token stays private, whatever a server asks a command for."""

import pytest

from etcdscope.ui.web.generated_token import GeneratedToken, find_token, generated_token


@pytest.fixture
def token(tmp_path):
    with generated_token(tmp_path / "dät a") as generated:
        return generated


def test_a_command_finds_the_token_of_the_agent_that_refused_it(token):
    assert find_token(token.headers("challenge", 2390), "challenge", 2390) == token.value


def test_no_other_server_gets_the_token(token):
    replayed = token.headers("earlier", 2390)
    relayed_from_another_port = token.headers("challenge", 2391)
    same_path_elsewhere = GeneratedToken(token.path, "other").headers("challenge", 2390)

    for headers in (replayed, relayed_from_another_port, same_path_elsewhere, {}):
        assert find_token(headers, "challenge", 2390) == ""


def test_no_other_file_is_read(tmp_path):
    (password := tmp_path / "password").write_text("guessed")

    assert find_token(GeneratedToken(password, "guessed").headers("c", 1), "c", 1) == ""


def test_a_token_that_others_could_read_is_replaced(token):
    token.path.chmod(0o640)

    with generated_token(token.path.parent) as new:
        assert new.value != token.value
        assert new.path.stat().st_mode & 0o777 == 0o600


def test_without_a_writable_data_directory_the_token_lasts_for_one_run(token):
    with generated_token(token.path / "below a file") as temporary:
        assert temporary.path.read_text().strip() == temporary.value
        assert temporary.path.parent.stat().st_mode & 0o777 == 0o700

    assert not temporary.path.exists()
