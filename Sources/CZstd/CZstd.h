// Zstandard for Swift, with the trainer of dictionaries.

#pragma once

#include <zdict.h>
#include <zstd.h>
