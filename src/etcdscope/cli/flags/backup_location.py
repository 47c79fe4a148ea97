"""The place of the backups, as the commands of ``backup`` take it."""

import os
from importlib.util import find_spec
from typing import TYPE_CHECKING, Annotated

from cyclopts import Parameter

from etcdscope.inputs.errors import SettingsError
from etcdscope.inputs.extras import missing_extra
from etcdscope.inputs.paths import expand_path
from etcdscope.inputs.urls import without_invisible

if TYPE_CHECKING:
    from etcdscope.tools.backup.location import BackupLocation

InstanceRole = Annotated[
    bool,
    Parameter(
        name="--s3-instance-role",
        help="Without credentials in AWS_* variables, use the role of this EC2 instance.",
        negative="",
    ),
]


def location_of(text: str, *, instance_role: bool) -> "BackupLocation":
    from etcdscope.tools.backup.directory import BackupDirectory
    from etcdscope.tools.backup.s3_settings import s3_settings

    if not text:
        raise SettingsError("The backup location is empty; write . for the current directory.")
    if "://" not in text and not text.startswith("s3:"):
        return BackupDirectory(expand_path(text))
    settings = s3_settings(without_invisible(text), os.environ, instance_role=instance_role)
    if find_spec("obstore") is None:
        raise missing_extra("s3", "S3")
    from etcdscope.tools.backup.s3 import BackupBucket

    return BackupBucket(settings)
