import pytest

from etcdscope.clients.net.proxies import proxy_for


@pytest.mark.parametrize(
    ("url", "without", "proxy"),
    [
        pytest.param("https://k.example.com:6443", "", "http://p:3128", id="any other host"),
        pytest.param("https://k.example.com:6443", "a,.example.com", "", id="a domain"),
        pytest.param("https://10.0.3.4:6443", "10.0.0.0/16", "", id="a network"),
        pytest.param("https://10.1.3.4:6443", "10.0.0.0/16", "http://p:3128", id="another network"),
        pytest.param("https://127.0.0.1:6443", "", "", id="this machine"),
        pytest.param("http://k.example.com", "", "", id="another scheme"),
        pytest.param("https://k.example.com:6443", "k.example.com:6443", "", id="host and port"),
        pytest.param("https://k.test:6443", "k.test:443", "http://p:3128", id="another port"),
        pytest.param("https://k.example.com", "example.com:443", "", id="the default port"),
        pytest.param("https://10.0.3.4:6443", "a, 10.0.3.4:6443", "", id="address and port"),
        pytest.param("https://[fd00::1]:6443", "[fd00::1]:6443", "", id="IPv6 and port"),
        pytest.param("https://[fd00::1]:6443", "fd00::/8", "", id="an IPv6 network"),
    ],
)
def test_proxies_are_those_of_the_environment(url: str, without: str, proxy: str) -> None:
    assert proxy_for(url, {"HTTPS_PROXY": "p:3128", "NO_PROXY": without}) == proxy
