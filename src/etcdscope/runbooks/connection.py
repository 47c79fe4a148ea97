"""How the user reached the cluster, and the etcdscope, kubectl and curl commands that repeat it."""

import shlex
from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from etcdscope.model.text.regex import regex

_CONNECTS: Final = regex(
    r"^etcdscope (check|fix|defrag|registry(?: changes)?(?! diff)|undelete|backup save)\b"
)
_PRINTS_STEPS: Final = regex(r"etcdscope (?:check|fix|defrag)\b[^|;#]*$")
_ADDRESS: Final = regex(r" --endpoints \S+| --kubernetes\b")
_UP_TO_ENDPOINTS: Final = regex(r"^etcdscope [^|;]*? --endpoints \S+")
_NEEDS_THE_API: Final = regex(
    r"^etcdscope (?:check |undelete .*--(?:namespace|resource|kubernetes))"
)
_KUBECTL: Final = regex(r"(?<![\w/-])(?:kubectl|oc|helm) (?!etcdscope )")
_HELM_FLAGS: Final = {
    "--context": "--kube-context",
    "--as": "--kube-as-user",
    "--as-group": "--kube-as-group",
}
_ON_A_NODE: Final = regex(r"\bkubeadm |   # on ")
_CURL: Final = regex(r"^curl -s (?=https://)")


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

    ``endpoints``: those that the user gave, with commas.
    ``discovered``: etcd was found through Kubernetes or on this node, and etcdscope finds it again.
    ``through_pods``: there is no direct connection to it.
    ``kubernetes``: etcdscope's flags that select the Kubernetes cluster. ``kubectl``: kubectl's.
    ``namespace``: of etcd's pods. ``backup_directory``: where it looks for the newest backup.
    ``runs_in``: the platform, if the user has named it.
    """

    credentials: ClientIdentity = ClientIdentity()
    endpoints: str = ""
    discovered: bool = False
    through_pods: bool = False
    program: str = "etcdscope"
    kubernetes: tuple[str, ...] = ()
    kubectl: tuple[str, ...] = ()
    namespace: str = ""
    backup_directory: str = ""
    runs_in: str = ""

    def repeated_in(self, command: str) -> str:
        """Return the command with the flags that it needs to reach the same cluster."""
        if self.runs_in and "--runs-in" not in command and _PRINTS_STEPS.match(command):
            command += f" --runs-in {self.runs_in}"
        if command.startswith("etcdscope "):
            return self._discovering(command) if self.discovered else self._direct(command)
        if self.kubectl and not _ON_A_NODE.search(command):
            command = _KUBECTL.sub(lambda call: call[0] + self._flags_of(call[0].strip()), command)
        options = [f"--{name} {path} " for name, path in self.credentials.files()]
        options += ["--insecure "] * self.credentials.insecure_skip_tls_verify
        return _CURL.sub(lambda found: found[0] + "".join(options), command)

    def _flags_of(self, program: str) -> str:
        """Return the flags that select the Kubernetes cluster, each before a space."""
        names = _HELM_FLAGS if program == "helm" else {}
        return f"{shlex.join(names.get(word, word) for word in self.kubectl)} "

    def _direct(self, command: str) -> str:
        if not (found := _UP_TO_ENDPOINTS.search(command)):
            return command
        wanted = self.kubernetes if _NEEDS_THE_API.search(command) else ()
        if "--kubernetes" in command and wanted == ("--kubernetes",):
            wanted = ()
        flags = self.credentials.flags + _after_a_space(wanted)
        return f"{found[0]}{flags}{command[found.end() :]}"

    def _discovering(self, command: str) -> str:
        """Leave out the endpoints, which alone would lack the certificates or the pods."""
        if not (found := _CONNECTS.search(command)):
            return command
        name, words, rest = found[1], self.kubernetes, command[found.end() :]
        if name == "undelete":  # its --namespace selects keys, and it writes through the API
            words = words or ("--kubernetes",)
        elif self.namespace and name != "registry changes":
            words += ("--namespace", self.namespace)
        return f"{self.program} {name}{_after_a_space(words)}{_ADDRESS.sub('', rest)}"


NO_CONNECTION: Final = UsedConnection()


def unless_set(variable: str, default: str) -> str:
    """Return a word of a shell that is the variable's value, or else the default."""
    return f"${{{variable}:-{shlex.quote(default)}}}"


def _after_a_space(words: tuple[str, ...]) -> str:
    return f" {shlex.join(words)}" if words else ""
