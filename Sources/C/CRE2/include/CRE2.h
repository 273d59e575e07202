// Regular expressions, by the C++ library RE2. It matches in linear time, within a limit of memory.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

#pragma clang assume_nonnull begin

typedef struct apus_pattern apus_pattern;

/// The result must be freed, also if it has an error. A dot matches any byte, or in UTF-8 any character but a line feed.
apus_pattern *apus_pattern_compile(const void *text, size_t count, bool is_utf8, bool ignores_case);
/// The reason why the pattern is invalid, or NULL. The text lives as long as the pattern.
const char *_Nullable apus_pattern_error(const apus_pattern *pattern);
/// The number of instructions of a valid pattern.
int apus_pattern_size(const apus_pattern *pattern);
/// Whether a part of the text matches.
bool apus_pattern_matches(const apus_pattern *pattern, const void *text, size_t count);
void apus_pattern_free(apus_pattern *pattern);

#pragma clang assume_nonnull end

#ifdef __cplusplus
}
#endif
