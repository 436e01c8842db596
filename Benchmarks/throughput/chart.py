"""`make bench NAME=chart`: draws the rates of workflows with one activity, as a table of the manual has them."""

from __future__ import annotations

import argparse
import pathlib
import re
import sys

WORK = "load generator"
TITLE = "Workflows per second, with the load generator"
# Each of these colors is readable on white and on dark backgrounds.
GRAY, BLUE = "#777f89", "#2f81f7"
# The words that identify a row, its label, and the color of its bar.
BARS = [
    ("development server", "Temporal's development server", GRAY),
    ("three nodes", "Raftoral, three nodes", BLUE),
    ("one node", "Raftoral, one node", BLUE),
]
WIDTH, BAR_LEFT, BAR_WIDTH_MAX, ROW_HEIGHT = 730, 260, 400, 34


def read_rates(page: str) -> list[float]:
    """From the columns `system` and `per second`: the row of WORK, and the following rows with an empty first cell."""
    header: list[str] = []
    work, rows = "", []
    for line in re.findall(r"^\|(.*)\|$", page, re.MULTILINE):
        cells = [cell.strip() for cell in line.split("|")]
        if {"system", "per second"} <= set(cells):
            header = cells
        work = cells[0] or work
        if work == WORK and len(cells) == len(header):
            rows.append(dict(zip(header, cells)))
    rates = []
    for words, _, _ in BARS:
        figure = next((row["per second"] for row in rows if words in row["system"]), "")
        if not (found := re.search(r"\d[\d,]*(\.\d+)?", figure)):
            sys.exit(f"bench-chart: no row of '{WORK}' has '{words}' in the column 'system' and a number in 'per second'")
        rates.append(float(found[0].replace(",", "")))
    return rates


def draw(rates: list[float]) -> str:
    height = ROW_HEIGHT * (len(rates) + 1) + 4
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" role="img"',
        f'  font-family="sans-serif" font-size="15" fill="{GRAY}">',
        f"<title>{TITLE}</title>",
        f'<text x="{BAR_LEFT}" y="20" font-weight="bold">{TITLE}</text>',
    ]
    for place, ((_, label, color), rate) in enumerate(zip(BARS, rates), 1):
        top, width = ROW_HEIGHT * place, max(1, round(BAR_WIDTH_MAX * rate / max(rates)))
        lines += [
            f'<text x="{BAR_LEFT - 10}" y="{top + 18}" text-anchor="end">{label}</text>',
            f'<rect x="{BAR_LEFT}" y="{top}" width="{width}" height="26" fill="{color}"/>',
            f'<text x="{BAR_LEFT + width + 8}" y="{top + 18}" font-weight="bold">{rate:,g}</text>',
        ]
    return "\n".join([*lines, "</svg>\n"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("page", type=pathlib.Path, help="the Markdown file with the table")
    parser.add_argument("chart", type=pathlib.Path, help="the SVG file that is written")
    arguments = parser.parse_args()
    arguments.chart.write_text(draw(read_rates(arguments.page.read_text())))


if __name__ == "__main__":
    main()
