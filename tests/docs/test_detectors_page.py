"""docs/detectors.md matches the detectors."""

from scripts.detectors_page import CHAPTERS, PAGE, page, released

from etcdscope.core.detect.catalog import DETECTORS


def test_the_page_of_detectors_is_up_to_date() -> None:
    assert PAGE.read_text() == page(), "run make docs"


def test_ids_are_permanent() -> None:
    """Silences, dashboards and receivers name them. An id that was released keeps its detector."""
    assert released() <= {d.id for d in DETECTORS}


def test_every_family_stands_in_one_chapter() -> None:
    families = [family for chapter in CHAPTERS for family in chapter.families]

    assert sorted(families) == sorted({d.family for d in DETECTORS})
