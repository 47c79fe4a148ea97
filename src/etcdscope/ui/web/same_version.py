"""An agent works only with agents and commands of its own version.

Those send their version as the ``User-Agent``. Other programs may use the API of any version.
"""

from http import HTTPStatus
from typing import Final

from etcdscope import __version__

USER_AGENT: Final = f"etcdscope/{__version__}"
OTHER_VERSION_STATUS: Final = HTTPStatus.PRECONDITION_FAILED
# The end of a sentence that begins with the name of an agent.
UNLIKE_THIS_VERSION: Final = (
    f"does not respond like etcdscope {__version__}; if it runs another version, upgrade agents"
    " and commands together"
)
REFUSAL: Final = (
    f"This agent runs etcdscope {__version__}, and the caller another version. Upgrade agents and"
    " commands together."
)


def is_other_version(user_agent: str) -> bool:
    return user_agent.partition("/")[0] == "etcdscope" and user_agent != USER_AGENT
