"""Writes figures of a run into a page. A table of the page follows a line such as `<!-- ./bench --manual: cpu -->`."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

#: The cells that a run has printed: title of the table → first cell of the row → column → text.
Printed = Mapping[str, Mapping[str, Mapping[str, str]]]

MARKED_TABLE = re.compile(r"^(<!-- \./bench --manual: ([\w-]+) -->\n)(?:\|.*\n)*", re.MULTILINE)


@dataclass(frozen=True)
class Excerpt:
    """Some rows and columns of a printed table. Titles and the names of rows may be given by their beginning."""

    title: str
    #: An empty name gives an empty cell.
    columns: Sequence[str]
    #: The label in the page → the name of the printed row.
    rows: Mapping[str, str]

    def cells(self, printed: Printed) -> Iterator[list[str]]:
        table = printed[only_match(self.title, printed)]
        for label, name in self.rows.items():
            row = table[only_match(name, table)]
            yield [label, *(rounded(row[column]) if column else "" for column in self.columns)]


@dataclass(frozen=True)
class PageTable:
    header: Sequence[str]
    excerpts: Sequence[Excerpt]
    alignment: str = "---:"

    def __post_init__(self) -> None:
        assert all(len(excerpt.columns) == len(self.header) - 1 for excerpt in self.excerpts), self.header

    def text(self, printed: Printed) -> str:
        rows = [list(self.header), ["---", *[self.alignment] * (len(self.header) - 1)]]
        rows += [cells for excerpt in self.excerpts for cells in excerpt.cells(printed)]
        return "".join("|" + "".join(f" {cell} |" if cell else " |" for cell in row) + "\n" for row in rows)


def only_match(beginning: str, named: Mapping[str, object]) -> str:
    """Returns the one name that has this beginning. A whole name counts first."""
    names = [beginning] if beginning in named else [name for name in named if name.startswith(beginning)]
    if len(names) != 1:
        raise LookupError(f"{len(names)} names begin with {beginning!r} among {list(named)}")
    return names[0]


def rounded(cell: str) -> str:
    """Drops the decimals beyond the third digit of a number, which are noise. Other text stays as it is."""
    if not re.fullmatch(r"[\d,]+(\.\d+)?", cell):
        return cell
    whole, _, decimals = cell.replace(",", "").partition(".")
    return f"{float(cell.replace(',', '')):,.{min(len(decimals), max(0, 3 - len(whole)))}f}"


def marked_names(page: str) -> list[str]:
    return [name for _, name in MARKED_TABLE.findall(page)]


def with_tables(page: str, tables: Mapping[str, PageTable], printed: Printed) -> str:
    """Returns the page with new text for each marked table that is among `tables`."""

    def renewed(match: re.Match[str]) -> str:
        return match[1] + tables[match[2]].text(printed) if match[2] in tables else match[0]

    return MARKED_TABLE.sub(renewed, page)
