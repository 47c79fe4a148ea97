"""The captions of the demo's tour among the page's events."""

import json

from etcdscope.ui.web.events import Hub, Subscriber


def captions(listener: Subscriber) -> list[dict[str, object]]:
    """Return what waits for a listener of the tour."""
    blocks = listener.take().decode().split("\n\n")
    return [json.loads(one.split("data: ")[1]) for one in blocks if one.startswith("event: tour")]


def test_caption_is_sent_to_all_clients() -> None:
    hub = Hub({}, lambda: 0.0)
    with hub.subscribe("", None) as all_of_them, hub.subscribe("prod", None) as one:
        hub.caption("Killing m1.", "As a crash does.", 1, 5)
        reported = [captions(all_of_them), captions(one)]

    said = {"title": "Killing m1.", "text": "As a crash does.", "step": 1, "steps": 5}
    assert reported == [[said], [said]]


def test_new_client_gets_only_the_last_caption() -> None:
    hub = Hub({}, lambda: 0.0)
    hub.caption("Killing m1.", "", 1, 5)
    hub.caption("Healing m1.", "", 1, 5)
    with hub.subscribe("", None) as late:
        reported = [one["title"] for one in captions(late)]

    assert reported == ["Healing m1."]


def test_without_a_tour_no_caption_is_sent() -> None:
    with Hub({}, lambda: 0.0).subscribe("", None) as listener:
        assert captions(listener) == []
