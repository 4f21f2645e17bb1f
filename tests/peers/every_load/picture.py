"""Draws the ratios of all loads on a logarithmic scale."""

from math import log2

WIDTH, TOP, ROW = 640, 84, 24
# Where the ratio 1 lies, and the pixels of a doubling.
ONE, DOUBLING = 230, 60
STYLE = (
    "text{font:12px sans-serif;fill:#1f2328}.back{fill:#fff}path{stroke:#8884}"
    ".work{fill:#0969da}.rate{fill:#d4760a}"
    "@media(prefers-color-scheme:dark){text{fill:#e6edf3}.back{fill:#0d1117}.work{fill:#58a6ff}}"
)
TITLE = "kvd beside etcd through etcd's API; further right is better for kvd"


def place(ratio: float) -> int:
    return round(ONE + DOUBLING * min(max(log2(ratio), -1.5), 6))


def bar(kind: str, y: int, ratio: float) -> str:
    left, right = sorted((ONE, place(ratio)))
    return (
        f'<rect class="{kind}" x="{left}" y="{y}" width="{max(right - left, 1)}" height="9"/>'
        f'<text x="{right + 4}" y="{y + 8}" style="font-size:10px">{ratio:.1f}</text>'
    )


def draw(rows: list[tuple[str, float, float | None]]) -> str:
    """Takes the name of each load, and its ratios of work and rate."""
    height = TOP + ROW * len(rows) + 8
    parts = [
        (
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}"'
            f' viewBox="0 0 {WIDTH} {height}" role="img">'
        ),
        f"<title>{TITLE}</title><style>{STYLE}</style>",
        '<rect class="back" width="100%" height="100%"/>',
        f'<text x="16" y="26" style="font-size:16px">{TITLE}</text>',
        '<text x="16" y="48" class="work">processor time, etcd / kvd</text>',
        f'<text x="{ONE}" y="48" class="rate">rate, kvd / etcd</text>',
    ]
    for ratio in (0.5, 1, 2, 4, 8, 16, 32, 64):
        parts.append(f'<path d="M{place(ratio)} {TOP - 4}V{height - 8}"/>')
        parts.append(f'<text x="{place(ratio)}" y="{TOP - 10}" text-anchor="middle">{ratio}</text>')
    for number, (name, work, rate) in enumerate(sorted(rows, key=lambda row: -row[1])):
        y = TOP + ROW * number
        parts += [f'<text x="16" y="{y + 14}">{name}</text>', bar("work", y, work)]
        if rate is not None:
            parts.append(bar("rate", y + 10, rate))
    return "\n".join([*parts, "</svg>\n"])
