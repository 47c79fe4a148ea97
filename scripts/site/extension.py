"""Makes Zensical render pages as GitHub does.

Its own parser, Python-Markdown, is not CommonMark. It breaks a numbered step whose command is
indented by three spaces, for example. It therefore gets finished HTML, and only the headings as
Markdown, from which it makes the table of contents.
"""

import re
from collections.abc import Sequence

from markdown import Extension, Markdown
from markdown.preprocessors import Preprocessor
from markdown_it.common.utils import escapeHtml
from markdown_it.token import Token
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import get_lexer_by_name
from pygments.util import ClassNotFound

from scripts.site.github_markdown import parse, parser

BEFORE_ALL_OTHERS = 100


def _code_block(_renderer: object, tokens: Sequence[Token], position: int, *_: object) -> str:
    """Render code for the theme."""
    block = tokens[position]
    try:
        code = highlight(block.content, get_lexer_by_name(block.info), HtmlFormatter(nowrap=True))
    except ClassNotFound:
        code = escapeHtml(block.content)
    return f'<div class="highlight"><pre><code>{code}</code></pre></div>\n'


def _code_span(_renderer: object, tokens: Sequence[Token], position: int, *_: object) -> str:
    """Mark a flag or an id, which site.css keeps from wrapping at its hyphens."""
    code = escapeHtml(tokens[position].content)
    is_word = re.fullmatch(r"[a-z0-9-]+", code)
    return f'<code class="word">{code}</code>' if is_word else f"<code>{code}</code>"


class _Renderer(Preprocessor):
    def run(self, lines: list[str]) -> list[str]:
        commonmark = parser()
        commonmark.add_render_rule("fence", _code_block)
        commonmark.add_render_rule("code_inline", _code_span)

        def placeholder(tokens: Sequence[Token]) -> str:
            html = commonmark.renderer.render(tokens, commonmark.options, {})
            return self.md.htmlStash.store(html)

        tokens = parse("\n".join(lines))
        blocks, start = [], 0
        for position, token in enumerate(tokens):
            if token.type == "heading_open" and token.level == 0:
                if start < position:
                    blocks.append(placeholder(tokens[start:position]))
                level, title = int(token.tag[1]), placeholder([tokens[position + 1]])
                blocks.append(f"{'#' * level} {title} {{#{token.attrs['id']}}}")
                start = position + 3
        if start < len(tokens):
            blocks.append(placeholder(tokens[start:]))
        return "\n\n".join(blocks).split("\n")


class GitHubMarkdown(Extension):
    def extendMarkdown(self, md: Markdown) -> None:  # noqa: N802
        # The placeholders contain control characters, which this step would remove.
        md.preprocessors.deregister("normalize_whitespace")
        md.preprocessors.register(_Renderer(md), "github", BEFORE_ALL_OTHERS)
