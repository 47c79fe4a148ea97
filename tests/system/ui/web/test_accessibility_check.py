"""The check that every view must pass can fail."""

import pytest

pytestmark = [pytest.mark.browser, pytest.mark.asyncio(loop_scope="session")]


async def test_a_button_without_a_name_is_a_barrier(pages):
    async with pages.at("about:blank", None) as look:
        await look.page.set_content("<html lang=en><title>Page</title><button>Save</button>")
        assert await look.barriers() == []

        await look.page.evaluate("document.querySelector('button').textContent = ''")
        (barrier,) = await look.barriers()

    assert barrier.startswith("button-name: ")
    assert "<button></button>" in barrier
