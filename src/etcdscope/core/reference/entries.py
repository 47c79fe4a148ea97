"""What an entry of each table holds. The descriptions are what an editor shows (``schemas/``)."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

_Text = Annotated[str, Meta(min_length=1)]
_Sentence = Annotated[
    str,
    Meta(min_length=2, description="Whole sentences. Name the actor; one idea a sentence."),
]
_Reasons = Annotated[
    tuple[_Text, ...], Meta(description="Why it happens, the likeliest reason first.")
]
_IsNot = Annotated[
    str, Meta(description="What people often take it for. Printed behind the title 'Is not'.")
]
_Causes = Annotated[
    tuple[_Text, ...],
    Meta(description="Ids of causes that etcdscope detects and that lead to this."),
]
_Steps = Annotated[
    tuple[_Text, ...],
    Meta(
        description="What to do, in order: 'A sentence. $ the command', or '@name' for a step"
        " that steps.toml shares. A remedy is '@procedure' or 'A sentence. $ @procedure', with a"
        " name from model/remedy.py."
    ),
]
_Version = Annotated[
    str,
    Meta(
        pattern=r"^\d+\.\d+(\.\d+)?$",
        description="A release of etcd; of Kubernetes for what only the API server has.",
    ),
]
_Source = Annotated[
    str, Meta(description="Where this was checked: a file of etcd, its documentation, an issue.")
]


class Entry(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True, omit_defaults=True):
    """What every entry may hold."""

    means: _Sentence
    because: _Reasons = ()
    is_not: _IsNot = ""
    causes: _Causes = ()
    steps: _Steps = ()
    source: _Source = ""
    common: Annotated[
        bool,
        Meta(description="Any program can write it: longer texts must speak of etcd as well."),
    ] = False


_Platform = Literal[
    "kubernetes", "kubeadm", "k3s", "rke", "rke2", "k0s", "talos", "openshift", "bitnami"
]
_Platforms = Annotated[
    tuple[_Platform, ...],
    Meta(description="The platforms that the problem implies. The summary keeps their advice."),
]


class Variant(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True, omit_defaults=True):
    """One reason of a trouble that its own line decides. ``means`` and ``steps`` may name groups.

    Its ``means`` and ``because`` replace the entry's; so do its ``steps``, if it has any.
    """

    line: Annotated[
        _Text, Meta(description="A regular expression for one of the lines that show the problem.")
    ]
    means: _Sentence
    because: _Reasons = ()
    platforms: _Platforms = ()
    first: Annotated[tuple[_Text, ...], Meta(description="Steps before those of the entry.")] = ()
    steps: _Steps = ()


_Patterns = Annotated[
    tuple[_Text, ...],
    Meta(
        description="Regular expressions for one line without its wrapping: the message, then its"
        " fields as name=value."
    ),
]


class TroubleEntry(Entry, frozen=True):
    """What can be found in a pasted text."""

    when: Annotated[
        tuple[Variant, ...],
        Meta(description="Reasons that the line itself decides; the first that fits counts."),
    ] = ()
    platforms: _Platforms = ()
    for_clients: Annotated[
        bool, Meta(description="Its advice is for a client: a `task` that fails with it says more.")
    ] = False
    over: Annotated[
        _Patterns, Meta(description="A later line that one of them fits shows that it has passed.")
    ] = ()
    instead: Annotated[
        dict[str, str],
        Meta(description="What else it may be, each with the test that decides."),
    ] = {}
    course: Annotated[
        Literal["", "waits", "stalls", "lasts", "at-start", "repeats", "passes"],
        Meta(
            description="waits: elections and busy moments cause it. stalls: busy moments cause it,"
            " and it causes elections. lasts: it comes before those two if it goes on after them."
            " at-start: it is over once the member serves. repeats: etcd writes it all the time"
            " while it lasts. passes: every start or end of a connection may cause it, so what goes"
            " on after it comes first."
        ),
    ] = ""


class ErrorEntry(TroubleEntry, frozen=True):
    """An error that clients get. Its name is the text, exactly as it is printed."""

    code: Annotated[
        str, Meta(description="gRPC's name of the code, as in codes.toml; none if not from gRPC.")
    ] = ""
    also: Annotated[tuple[_Text, ...], Meta(description="Other texts of the same problem.")] = ()
    vague: Annotated[
        int,
        Meta(
            ge=0,
            le=2,
            description="0: it names the cause. 1: it names only what failed. 2: it names neither."
            " If a line quotes several errors, the least vague is explained.",
        ),
    ] = 0
    code_before: Annotated[str, Meta(description="The code that older releases gave.")] = ""
    methods: Annotated[tuple[str, ...], Meta(description="The only calls that give it.")] = ()
    normal: Annotated[bool, Meta(description="Healthy clusters give it every day.")] = False
    since: _Version | None = None
    said_by: Annotated[str, Meta(description="Who says it, if not etcd.")] = "etcd"
    number: Annotated[int | None, Meta(description="errorCode, of the v2 API only.")] = None
    http: Annotated[int | None, Meta(description="The HTTP status of the v2 API.")] = None


class MessageEntry(TroubleEntry, frozen=True):
    """A message of etcd's log, or several that mean the same. Its name is an id of our own."""

    messages: Annotated[
        tuple[_Text, ...],
        Meta(
            description="Whole messages as they stand in etcd's source. Go's verbs (%s, %d, %q,"
            " %v) stand for any value."
        ),
    ] = ()
    patterns: Annotated[
        tuple[_Text, ...],
        Meta(
            description="Regular expressions, for what 'messages' cannot say. <member>, <peer> and"
            " <id> are hex ids, <term> and <index> numbers."
        ),
    ] = ()
    where: Annotated[
        dict[str, str],
        Meta(description="Fields that the line must have, by whole value; Go's verbs as above."),
    ] = {}
    fields: Annotated[
        dict[str, str], Meta(description="Fields worth reading, and what each tells.")
    ] = {}
    kind: Annotated[
        str,
        Meta(description="The entry whose kind of event this is, for detectors and timelines."),
    ] = ""
    level: Annotated[str, Meta(pattern="^(debug|info|warn|error|panic|fatal)$")] | None = None
    since: _Version | None = None
    until: _Version | None = None
    timeline: Annotated[bool, Meta(description="It belongs on the timeline of an incident.")] = (
        False
    )
    task: Annotated[
        bool, Meta(description="etcd's own work failed: that says more than an everyday error.")
    ] = False
    vague: Annotated[
        bool,
        Meta(description="It follows from another problem, whatever its level: that is first."),
    ] = False
    harmless: Annotated[str, Meta(description="Why nobody needs to act, if so.")] = ""


class MetricEntry(Entry, frozen=True):
    """A metric family. Its name is the family's, or the beginning of several with a * behind it."""

    type: Annotated[str, Meta(description="As it behaves, whatever its name or TYPE says.")]
    trap: Annotated[str, Meta(description="Where it misleads.")] = ""
    healthy: Annotated[str, Meta(description="What it shows while all is well.")] = ""
    query: Annotated[str, Meta(description="PromQL worth copying.")] = ""
    of: Annotated[
        str, Meta(pattern="^(etcd|kube-apiserver)$", description="The program that exposes it.")
    ] = "etcd"
    replaced_by: Annotated[
        tuple[str, ...], Meta(description="The metrics to use since it is gone.")
    ] = ()
    since: _Version | None = None
    until: _Version | None = None


class TermEntry(Entry, frozen=True):
    """A word of etcd's, or of ours."""

    also: Annotated[tuple[str, ...], Meta(description="Other words for it.")] = ()
    see: Annotated[tuple[str, ...], Meta(description="What else `etcdscope explain` knows.")] = ()


class FlagEntry(Entry, frozen=True):
    """A flag of the server, or several that belong together. Its name is the first of them."""

    defaults: Annotated[
        dict[str, str | dict[_Version, str]],
        Meta(
            min_length=1,
            description="Each flag without its dashes, and its default as `etcd --help` prints it."
            " If the flag or its default is newer than 3.4: the defaults by their first release.",
        ),
    ]
    trap: Annotated[_Text, Meta(description="What goes wrong with it.")]
    see: Annotated[tuple[str, ...], Meta(description="What else `etcdscope explain` knows.")] = ()


class SituationEntry(TroubleEntry, frozen=True, kw_only=True):
    """A trouble that a pasted text shows, often in several lines. Its name is an id of our own.

    ``means`` and ``steps`` may name groups of the patterns: "the clocks differ[ by {drift}]". What
    stands in brackets is left out if the group found nothing.
    """

    cause: Annotated[
        _Text,
        Meta(
            description="The id of the detector that reports the same fault. If there is none: the"
            " situation, message or error that describes the fault best, which may be this"
            " situation. A situation named here must be its own cause."
        ),
    ]
    lines: Annotated[
        _Patterns,
        Meta(
            description="The problem is there if one of them fits a line. None: code finds it, in"
            " tools/explain/paste/outputs/verdicts.py."
        ),
    ] = ()
    also: Annotated[
        _Patterns, Meta(description="Each must fit some line of the text as well.")
    ] = ()
    unless: Annotated[_Patterns, Meta(description="None may fit any line of the text.")] = ()
    skips: Annotated[
        _Patterns,
        Meta(description="A line that one of them fits counts for no pattern of this entry."),
    ] = ()
    check: Annotated[
        str,
        Meta(
            description="A function of tools/explain/paste/matching/checks.py that must agree;"
            " it may add values."
        ),
    ] = ""
    last_start: Annotated[
        bool, Meta(description="Its patterns see only the lines since etcd last started.")
    ] = False
    last: Annotated[bool, Meta(description="It counts only if the text ends with its line.")] = (
        False
    )
    general: Annotated[
        bool, Meta(description="An entry of messages/ that knows the same line says more.")
    ] = False
    vague: Annotated[
        bool,
        Meta(description="It says what fails, not why: any reason in the text comes before it."),
    ] = False
    risk: Annotated[
        bool, Meta(description="Nothing fails in such an output: a line beside it comes first.")
    ] = False
    of_bystander: Annotated[
        bool, Meta(description="It explains the lines of another program on etcd's host.")
    ] = False
    of_one_peer: Annotated[
        bool, Meta(description="Its lines name a peer: it is over once that one is active again.")
    ] = False
    asks: Annotated[
        tuple[_Text, ...],
        Meta(
            description="How people ask for it: 'defrag NOT shrink|smaller'. Each term must begin"
            " a word of the question; _ is a space; capitals are synonyms of"
            " tools/explain/paste/matching/questions.py."
            " The most terms win, then the rank."
        ),
    ] = ()
    elsewhere: Annotated[
        bool,
        Meta(description="Another program wrote it: it counts if the text never speaks of etcd."),
    ] = False
    rank: Annotated[
        int,
        Meta(
            ge=0,
            le=100,
            description="Of several problems in a text the highest is the cause. 90: the process"
            " cannot run, 70: data or quorum in danger, 50: requests fail, 30: a consequence,"
            " below 20: nobody needs to act.",
        ),
    ] = 50
    sure: Annotated[
        Literal["certain", "likely", "possible"], Meta(description="How sure the cause is.")
    ] = "certain"
    several: Annotated[
        tuple[_Text, ...], Meta(description="Further steps if other members are healthy.")
    ] = ()
    alone: Annotated[
        tuple[_Text, ...],
        Meta(description="Further steps for the only member, or where no majority is healthy."),
    ] = ()


class AlertEntry(Entry, frozen=True):
    """An alert of Prometheus. Its name is the alert's; ``causes`` are what etcdscope reports."""

    rules: Annotated[str, Meta(description="Who ships the rule.")]
    fires: Annotated[str, Meta(description="The condition, the threshold and the hold time.")]
    rank: Annotated[
        int, Meta(description="Of several alerts the highest is explained: outages, then causes.")
    ] = 30
    false_alarm: Annotated[
        str, Meta(description="When it fires although all is well, and how to tell.")
    ] = ""
    also: Annotated[tuple[str, ...], Meta(description="Other names, such as older ones.")] = ()
    like: Annotated[
        str, Meta(description="A pattern for the words in the names of others' rules for the same.")
    ] = ""
    texts: Annotated[
        tuple[_Text, ...],
        Meta(
            description="Pieces of its summary and description that no other alert has; %s stands"
            " for any value."
        ),
    ] = ()


class LookAlikeEntry(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Two causes that look alike. The entry's name is their ids, joined by " or "."""

    difference: _Sentence
    test: Annotated[str, Meta(description="What to check, without a full stop.")] = ""
    run: Annotated[
        str, Meta(description="A read-only command, with the same placeholders as a runbook.")
    ] = ""
    outcomes: Annotated[
        dict[str, _Text], Meta(description="What the test shows for each of the two causes.")
    ] = field(default_factory=dict)


class RuleEntry(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """An alert for Prometheus. Its name is the cause that it reports."""

    expr: Annotated[
        str,
        Meta(
            description="PromQL. $etcd: matchers of the members' series; $cluster: labels of a"
            " cluster; other names: limits of the detector."
        ),
    ]
    hold: Annotated[
        str, Meta(pattern=r"^\d+[mhd]$", description="For how long it must be true.")
    ] = field(name="for", default="")
    severity: Annotated[str, Meta(pattern="^(critical|warning|info)$")]
    summary: Annotated[str, Meta(description="What is wrong, in a sentence without a full stop.")]
    description: Annotated[str, Meta(description="Figures, and how to tell it from look-alikes.")]
    has_impact: Annotated[
        bool, Meta(description="False if the detector's impact applies only to an agent.")
    ] = True


OwnSteps = str | tuple[str, ...]
ProcedurePart = Literal[
    "check-others",
    "set-aside",
    "remove",
    "prepare-join",
    "join",
    "verify",
    "restore",
    "verify-file",
    "restore-file",
    "prepare-recovery",
    "choose-survivor",
    "recover",
    "rescue",
    "restart-clients",
    "regrow",
    "delete-node",
    "add-node",
]
_Effect = Literal[
    "stops",
    "starts",
    "keeps-copy",
    "empties",
    "new-cluster",
    "forces",
    "ends-forcing",
    "removes",
    "joins",
    "verifies-snapshot",
    "restarts-clients",
]


class HostStep(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One manual step of a procedure. It may have the blanks of ``core/runbooks/values.py``."""

    say: _Sentence
    say_for_kubernetes: Annotated[
        str, Meta(description="A further sentence, unless etcd is known to store no Kubernetes.")
    ] = ""
    run: Annotated[str, Meta(description="The command, if there is one.")] = ""
    run_with_wal_dir: Annotated[
        str, Meta(description="The command for a member that is known to have a --wal-dir.")
    ] = ""
    on: Annotated[
        Literal["member", "others", "voters", "all", "none"],
        Meta(description="The members that it applies to. member: the one the procedure is about."),
    ] = "member"
    effects: Annotated[
        tuple[_Effect, ...], Meta(description="What it does to each of those members, in order.")
    ] = ()
    destroys_data: Annotated[
        bool, Meta(description="It erases files or discards writes. The sentence must say so.")
    ] = False


class PlaceEntry(Entry, frozen=True):
    """A way to run etcd, and the commands and files that it has for what steps ask for."""

    seen: Annotated[_Patterns, Meta(description="Regular expressions for whole raw lines.")]
    kubeconfig: Annotated[
        str, Meta(description="The administrator's kubeconfig on a control plane node.")
    ] = ""
    hosted: Annotated[
        tuple[_Text, ...],
        Meta(description="Signs of an application's etcd. They outweigh those of its Kubernetes."),
    ] = ()
    hints: Annotated[
        _Patterns, Meta(description="The same for what any pod shows: the answer says it guesses.")
    ] = ()
    file: Annotated[str, Meta(description="What only a host of this kind has, below /.")] = ""
    etcdctl: Annotated[
        str, Meta(description="The step that makes etcdctl work; it comes before its first use.")
    ] = ""
    commands: Annotated[
        dict[str, str], Meta(description="Commands by what they replace, such as 'member list'.")
    ] = {}
    lacks: Annotated[
        tuple[str, ...],
        Meta(description="Programs and paths that are not there: steps lose such commands."),
    ] = ()
    moved: Annotated[
        dict[str, str],
        Meta(description="Usual directories, each with a pattern for where a line shows it to be."),
    ] = {}
    snapshots: Annotated[
        str, Meta(description="Where etcdctl saves snapshots, if it runs in a container.")
    ] = ""
    notes: Annotated[
        dict[str, str],
        Meta(description="Sentences to add to a step, by a regular expression for its command."),
    ] = {}
    replaces: Annotated[
        dict[str, OwnSteps],
        Meta(description="Shared steps by name, as they are done here: in one step or several."),
    ] = {}
    procedures: Annotated[
        dict[ProcedurePart, tuple[HostStep, ...]],
        Meta(description="The manual parts of procedures. Missing parts are those of systemd."),
    ] = {}
    save: Annotated[str, Meta(description="The platform's own command to save a snapshot.")] = ""
    host_paths: Annotated[
        bool, Meta(description="The paths on etcd's command line are also valid on its host.")
    ] = False
    flags: Annotated[str, Meta(description="Where etcd's flags are set.")] = ""
    joins: Annotated[
        str, Meta(description="What to do instead, if it computes the flags --initial-… itself.")
    ] = ""
    sets: Annotated[
        tuple[str, ...],
        Meta(description="Settings that it writes itself: `upgrade` leaves them to it."),
    ] = ()
    install: Annotated[
        tuple[str, ...], Meta(description="The steps of `upgrade` that install etcd RELEASE.")
    ] = ()
    static_pod_namespace: Annotated[
        str, Meta(description="Of etcd's static pod. crictl then finds no application's etcd.")
    ] = ""
    renewal_restarts: Annotated[
        bool, Meta(description="Whether its command to renew certificates also restarts etcd.")
    ] = False
    rolls: Annotated[
        bool, Meta(description="Whether those steps replace all members, one after the other.")
    ] = False


class CodeEntry(Entry, frozen=True):
    """A gRPC code, and what it means when etcd gives it."""


Step = Annotated[_Text, Meta(description="'A sentence. $ the command'")]
