name: Wrong or missing diagnosis
description: etcdscope named the wrong cause, reported a healthy cluster as faulty, or missed a fault.
body:
  - type: textarea
    id: reported
    attributes:
      label: What did etcdscope report?
      description: The export below prints it with pseudonyms.
      render: text
    validations:
      required: true
  - type: textarea
    id: happened
    attributes:
      label: What really happened, and how do you know?
    validations:
      required: true
  - type: textarea
    id: recording
    attributes:
      label: Recording
      description: |
        Drop the file here. It lets us repeat the diagnosis. Press **Export for a bug report** on the incident in the web UI, or run one of these:

        - For an incident: `etcdscope replay --incident last --export bug.recording.gz`
        - For a missed fault: `etcdscope replay --cluster NAME --last 30m --export bug.recording.gz`
        - For a file from `watch --record`: `etcdscope replay FILE --export bug.recording.gz`

        Names and addresses become pseudonyms; measurements and times stay. `docs/replay.md` has the details.
        Do not attach `history.db` or a file from `--record` itself: they have the real names.
  - type: input
    id: versions
    attributes:
      label: Versions and platform
      description: The output of `etcdscope --version`, the version of etcd, and how etcd runs, such as kubeadm, k3s or systemd.
    validations:
      required: true
