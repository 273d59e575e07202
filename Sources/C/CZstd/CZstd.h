// Zstandard for Swift, with the trainer of dictionaries.

#pragma once

#define ZDICT_STATIC_LINKING_ONLY  // Declares the trainer whose memory can be limited.
#include <zdict.h>
#include <zstd.h>
