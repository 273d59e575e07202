// Stems by Snowball, the properties of characters by utf8proc, and dates as text.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

typedef struct sb_stemmer apus_stemmer;

/// Returns NULL if Snowball lacks the language.
apus_stemmer *_Nullable apus_stemmer_make(const char *language);
/// The result is valid until the next call. NULL means that there is no stem.
const void *_Nullable apus_stemmer_stem(apus_stemmer *stemmer, const void *word, int count, int *stem_count);
void apus_stemmer_free(apus_stemmer *stemmer);

uint32_t apus_lower(uint32_t character);
uint32_t apus_upper(uint32_t character);
/// Whether the character is punctuation or a space.
bool apus_is_separator(uint32_t character);

/// Writes a Unix time in UTC as `strftime` does, and returns the length; 0 if it does not fit.
size_t apus_format_time(int64_t seconds, const char *format, void *text, size_t capacity);
/// Reads a time in UTC as `strptime` does.
bool apus_parse_time(const char *text, const char *format, int64_t *seconds);

#pragma clang assume_nonnull end
