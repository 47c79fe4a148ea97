"""The reference explains everything that etcd 3.4 to 3.7 can say."""

from tests.core.reference.inventory import inventory, is_explained

# As a whole message, each would match every line of this form. `explain` reads what stands
# in place of the verbs instead.
ONLY_A_FORM = {"panic: %v", "failed to %s %s on %s (%s)"}


def test_every_message_has_a_meaning_first_steps_and_a_source() -> None:
    missing = {
        said.message for said in inventory() if said.kind != "kind" and not is_explained(said)
    }

    assert missing == ONLY_A_FORM
