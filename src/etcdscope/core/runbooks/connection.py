"""How the user reached the cluster, and the etcdscope, kubectl and curl commands that repeat it."""

import re
import shlex
from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct

from etcdscope.model.text.regex import regex

# A call that connects to etcd: in a command, or at the end of a clause that tells to run it.
# One behind sudo is meant for a member's host, where etcdscope finds etcd by itself.
_CALL: Final = regex(
    r"(?:^|(?<=[;&|:] )|(?<=`)|(?<=\b[Rr]un )|(?<=\bsee )|(?<=\buntil ))etcdscope "
    r"(?P<name>audit|backup (?:confirm|restore|save)|bench(?! disk)|check|defrag|fix"
    r"|move-leader|ok-to-stop|registry(?: changes|(?! [^-]))|top|undelete|upgrade|watch)"
    r"(?P<rest>(?: (?:'[^']*'|[^'])*?)??)(?=$|[`;]| [|&>]|   #|(?<! )[.,](?: |$))"
)
_PRINTS_STEPS: Final = frozenset({"backup restore", "check", "defrag", "fix", "upgrade"})
_OTHER_SOURCE: Final = regex(r" --(?:agent|data-dir|prometheus)\b")
_ADDRESS: Final = regex(r" --endpoints \S+| --kubernetes\b")
_UP_TO_ENDPOINTS: Final = regex(r"^.*? --endpoints \S+")
_NEEDS_THE_API: Final = regex(
    r"^(?:audit|backup restore|check|ok-to-stop|top|upgrade|watch)\b"
    r"|^undelete .*--(?:namespace|resource)| --kubernetes\b"
)
# Their --namespace selects keys.
_OF_KEYS: Final = frozenset({"registry changes", "undelete"})
_KUBECTL: Final = regex(r"(?<![\w/-])(?:kubectl|oc|helm) (?!etcdscope )")
_HELM_FLAGS: Final = {
    "--context": "--kube-context",
    "--as": "--kube-as-user",
    "--as-group": "--kube-as-group",
}
_ON_A_NODE: Final = regex(r"\bkubeadm |   # on ")
_PAGE: Final = regex(r"^(curl -s -m \d+ )(https?://[^/\s]+)(/metrics|/debug/vars)\b")
_CURL: Final = regex(r"^curl -s (?:-m \d+ )?(?=https://)")


class ClientIdentity(Struct, frozen=True, kw_only=True):
    """What the members require of a client, without any secret. Paths are absolute.

    ``private``: the files may exist only for this process, as in a pod. Commands then prefer the
        variables of the reader's shell.
    """

    cacert: str = ""
    cert: str = ""
    key: str = ""
    insecure_skip_tls_verify: bool = False
    user: str = ""
    password_file: str = ""
    private: bool = False

    def files(self) -> Iterator[tuple[str, str]]:
        """Yield the name of each certificate's flag, and its value as a word of a shell."""
        for name, path in (("cacert", self.cacert), ("cert", self.cert), ("key", self.key)):
            if path and self.private:
                yield name, unless_set(f"ETCDCTL_{name.upper()}", path)
            elif path:
                yield name, shlex.quote(path)

    @property
    def readable_password_file(self) -> str:
        return "" if self.private else self.password_file

    @property
    def flags(self) -> str:
        """Return the flags of an etcdscope command, each after a space."""
        words = [f"--{name} {path}" for name, path in self.files()]
        if self.user:
            words.append(f"--user {shlex.quote(self.user)}")
        if self.readable_password_file:
            words.append(f"--password-file {shlex.quote(self.password_file)}")
        if self.insecure_skip_tls_verify:
            words.append("--insecure-skip-tls-verify")
        return "".join(f" {word}" for word in words)


class UsedConnection(Struct, frozen=True, kw_only=True):
    """How this run reached etcd. ``UsedConnection()`` is a run that did not, such as a replay.

    ``given``: the part of the ``credentials`` that etcdscope cannot discover again.
    ``endpoints``: those that the user gave, with commas. ``discovery``: the flags in their place.
    ``options``: further flags for every etcdscope command, such as --config and --metrics-url.
    ``page_url``: returns the URL for an endpoint and a path, if HTTP has a port of its own.
    ``discovered``: etcd was found through Kubernetes or on this node, and etcdscope finds it again.
    ``through_pods``: there is no direct connection to it.
    ``kubernetes``: etcdscope's flags that select the Kubernetes cluster. ``kubectl``: kubectl's.
    ``namespace``: of etcd's pods. ``backup_directory``: where it looks for the newest backup.
    ``runs_in``: the platform, if the user has named it.
    """

    credentials: ClientIdentity = ClientIdentity()
    given: ClientIdentity = ClientIdentity()
    endpoints: str = ""
    discovery: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    page_url: Callable[[str, str], str] | None = None
    discovered: bool = False
    through_pods: bool = False
    program: str = "etcdscope"
    kubernetes: tuple[str, ...] = ()
    kubectl: tuple[str, ...] = ()
    namespace: str = ""
    backup_directory: str = ""
    runs_in: str = ""

    @property
    def can_save(self) -> bool:
        """Return whether `etcdscope backup save` is known to reach etcd from the reader's shell.

        That shell may lack the route and the certificates of an agent in a pod.
        """
        reached = self.discovered or self.endpoints or self.discovery
        return bool(reached) and not (self.through_pods or self.credentials.private)

    def repeated_in(self, text: str) -> str:
        """Return a command, or a sentence with one, with the flags that reach the same cluster."""
        if "etcdscope " in text:
            text = _CALL.sub(self._connected, text)
        if self.kubectl and not _ON_A_NODE.search(text):
            text = _KUBECTL.sub(lambda call: call[0] + self._flags_of(call[0].strip()), text)
        if page_url := self.page_url:
            text = _PAGE.sub(lambda found: found[1] + page_url(found[2], found[3]), text)
        options = [f"--{name} {path} " for name, path in self.credentials.files()]
        options += ["--insecure "] * self.credentials.insecure_skip_tls_verify
        return _CURL.sub(lambda found: found[0] + "".join(options), text)

    def _flags_of(self, program: str) -> str:
        """Return the flags that select the Kubernetes cluster, each before a space."""
        names = _HELM_FLAGS if program == "helm" else {}
        return f"{shlex.join(names.get(word, word) for word in self.kubectl)} "

    def _connected(self, call: re.Match[str]) -> str:
        name, rest = call["name"], call["rest"]
        if _OTHER_SOURCE.search(rest):
            return call[0]
        command = self._discovering(name, rest) if self.discovered else self._direct(name, rest)
        words = self.options
        if name == "upgrade" and self.backup_directory:
            words += ("--backup", self.backup_directory)
        if self.runs_in and name in _PRINTS_STEPS and "--runs-in" not in rest:
            words += ("--runs-in", self.runs_in)
        return command + _after_a_space(words)

    def _direct(self, name: str, rest: str) -> str:
        wanted = self._kubernetes_flags(name) if _NEEDS_THE_API.search(name + rest) else ()
        wanted = tuple(word for word in wanted if word != "--kubernetes" or word not in rest)
        flags = self.credentials.flags + _after_a_space(wanted)
        if found := _UP_TO_ENDPOINTS.search(rest):
            return f"etcdscope {name}{found[0]}{flags}{rest[found.end() :]}"
        address = f" --endpoints {self.endpoints}" * bool(self.endpoints)
        return f"etcdscope {name}{rest}{address or _after_a_space(self.discovery)}{flags}"

    def _discovering(self, name: str, rest: str) -> str:
        """Leave out the endpoints, which alone would lack the certificates or the pods."""
        words = self._kubernetes_flags(name)
        # undelete writes through the API, and a restore is confirmed by asking the API servers.
        if name == "undelete" or (name == "backup confirm" and " --kubernetes" in rest):
            words = words or ("--kubernetes",)
        flags = _after_a_space(words) + self.given.flags
        return f"{self.program} {name}{flags}{_ADDRESS.sub('', rest)}"

    def _kubernetes_flags(self, name: str) -> tuple[str, ...]:
        has_namespace = self.namespace and name not in _OF_KEYS
        return (*self.kubernetes, *(("--namespace", self.namespace) if has_namespace else ()))


NO_CONNECTION: Final = UsedConnection()


def unless_set(variable: str, default: str) -> str:
    """Return a word of a shell that is the variable's value, or else the default."""
    return f"${{{variable}:-{shlex.quote(default)}}}"


def _after_a_space(words: tuple[str, ...]) -> str:
    return f" {shlex.join(words)}" if words else ""
