"""Real text for the benchmark of search, from Debian's dict-gcide and wordnet-base, and embeddings of that text."""

import gzip
import random
import re
from pathlib import Path
from typing import Any

import numpy
import onnxruntime
import tokenizers
from huggingface_hub import hf_hub_download

MODEL = "Xenova/all-MiniLM-L6-v2"
CACHE = Path(__file__).resolve().parents[2] / ".cache/embeddings.npy"
BATCH = 32
#: The model reads only the first tokens of a text, because its cost grows with their number.
TOKEN_LIMIT = 32


def texts(count: int) -> list[str]:
    """Returns entries of both dictionaries in a fixed random order.

    Only words of lower-case ASCII letters remain, so that all engines split a text in the same way.
    """
    gcide = gzip.decompress(Path("/usr/share/dictd/gcide.dict.dz").read_bytes()).decode("latin-1")
    entries = re.split(r"\n\n(?=\S)", re.sub(r"\\[^\\\n]*\\|\[[^\]]*\]", " ", gcide))  # No pronunciations or sources.
    for path in sorted(Path("/usr/share/wordnet").glob("data.*")):
        entries += [line.partition(" | ")[2] for line in path.read_text("latin-1").splitlines()]
    cleaned = (" ".join(re.findall("[a-z]+", entry.lower())) for entry in entries)
    distinct = [text for text in dict.fromkeys(cleaned) if text]
    random.Random(1).shuffle(distinct)
    return distinct[:count]


def embed(batch: list[str]) -> Any:
    tokenizer = tokenizers.Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json"))
    tokenizer.padding = None
    encoder = tokenizer.compile()
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"), options)
    by_length: dict[int, list[tuple[int, list[int]]]] = {}  # Texts of equal length need no padding.
    for row, text in enumerate(batch):
        *tokens, last = encoder.encode(text).ids
        tokens = [*tokens[: TOKEN_LIMIT - 1], last]
        by_length.setdefault(len(tokens), []).append((row, tokens))
    vectors: Any = numpy.zeros((len(batch), 384), "<f4")
    for group in by_length.values():
        for first in range(0, len(group), BATCH):
            rows, token_lists = zip(*group[first : first + BATCH], strict=True)
            ids = numpy.array(token_lists)
            inputs = {"input_ids": ids, "attention_mask": numpy.ones_like(ids), "token_type_ids": numpy.zeros_like(ids)}
            vectors[list(rows)] = model.run(None, inputs)[0].mean(axis=1)
    return vectors


def embeddings(count: int) -> Any:
    """Returns the embeddings of the first `count` texts. Only those that the cache lacks are computed."""
    known = numpy.load(CACHE) if CACHE.exists() else numpy.zeros((0, 384), "<f4")
    if len(known) < count:
        known = numpy.concatenate([known, embed(texts(count)[len(known) :])])
        numpy.save(CACHE, known)
    return known[:count]
