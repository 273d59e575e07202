"""The check of queries."""

import pytest

from histories.search_history import Answer, Document, SearchHistory


@pytest.mark.parametrize(
    ("names", "total", "fault"),
    [
        ("due", 1, None),
        ("due late open", 3, None),
        ("late open", 2, "lacks ['due']"),
        ("due open open", 3, "repeats ['open']"),
        ("due old unsent", 3, "has the foreign documents ['old', 'unsent']"),
        ("due", 2, "has the total 2 for 1 documents"),
    ],
)
def test_a_query_counts_each_due_document_once(names, total, fault):
    history = SearchHistory()
    history.documents = {"old": Document(0, 1), "due": Document(1, 4), "late": Document(2, 6), "open": Document(2)}

    history.record(Answer(range(1, 3), names.split(), total, "a query", start=5))

    assert [anomaly.text.endswith(fault) for anomaly in history.anomalies()] == ([True] if fault else [])
