"""Draws the charts of docs/performance.md with gnuplot, from the tables of a run."""

import subprocess
from dataclasses import dataclass
from pathlib import Path

#: The values of a table: row → server → value.
Table = dict[str, dict[str, float]]

COLORS = {"Apus": "#1f6fb2", "Redis": "#d98e32", "Valkey": "#8d939b"}


@dataclass(frozen=True)
class Chart:
    """Bars for the rows that contain `rows`, of the table whose title begins with `table`."""

    file: str
    table: str
    rows: str
    title: str
    is_logarithmic: bool = False


CHARTS = [
    Chart("cpu.svg", "Server CPU per command, µs (stand-alone)", "pipeline 32", "Server CPU per command, µs"),
    Chart("memory.svg", "Bytes per element, by resident", "", "Resident memory per element, bytes"),
    Chart("delay.svg", "GET beside commands", "p99", "p99 of GET beside a repeated command, ms", is_logarithmic=True),
]


def draw(tables: dict[str, Table], folder: Path) -> None:
    """Draws each chart whose table is among `tables`."""
    folder.mkdir(parents=True, exist_ok=True)
    for chart in CHARTS:
        for title, table in tables.items():
            if title.startswith(chart.table):
                rows = {row: values for row, values in table.items() if chart.rows in row}
                picture = subprocess.check_output(["gnuplot"], input=script(chart, rows).encode())
                (folder / chart.file).write_bytes(picture)


def script(chart: Chart, rows: Table) -> str:
    """Returns the commands for gnuplot: one group of horizontal bars for each row."""
    servers = [server for server in COLORS if server in next(iter(rows.values()))]
    values = [row[server] for row in rows.values() for server in servers]
    left, right = (min(values) / 3, max(values) * 3) if chart.is_logarithmic else (0, max(values) * 1.12)
    labels = ", ".join(f'"{name}" {index}' for index, name in enumerate(rows))
    plots = []
    for rank, server in enumerate(servers):
        y = f"($0 + {(rank - (len(servers) - 1) / 2) * 0.27})"
        data = f"$values using {rank + 1}:{y}"
        plots += [
            f"{data}:({left}):{rank + 1}:({y} - 0.12):({y} + 0.12) with boxxyerror "
            f'linecolor "{COLORS[server]}" title "{server}"',
            f'{data}:(sprintf("%.3g", ${rank + 1})) with labels left offset 0.4,0.1 font ",11" notitle',
        ]
    lines = [
        f'set terminal svg size 760,{110 + 52 * len(rows)} font "sans-serif,13" background "white" noenhanced',
        f'set title "{chart.title} (lower is better)"',
        "set style fill solid noborder; set border 1; set key outside bottom center horizontal",
        "set logscale x" if chart.is_logarithmic else "",
        f"set xrange [{left}:{right}]; set xtics nomirror",
        f"set yrange [{len(rows) - 0.5}:-0.5]; set ytics ({labels}) scale 0",
        "$values << END",
        *(" ".join(str(row[server]) for server in servers) for row in rows.values()),
        "END",
        "plot " + ", ".join(plots),
    ]
    return "\n".join(lines) + "\n"
