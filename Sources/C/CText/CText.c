// The interface to Snowball, utf8proc and the C library's dates.

#define _GNU_SOURCE
#include "CText.h"

#include <libstemmer.h>
#include <time.h>
#include <utf8proc.h>

apus_stemmer *apus_stemmer_make(const char *language) { return sb_stemmer_new(language, NULL); }

const void *apus_stemmer_stem(apus_stemmer *stemmer, const void *word, int count, int *stem_count) {
    const sb_symbol *stem = sb_stemmer_stem(stemmer, word, count);
    *stem_count = sb_stemmer_length(stemmer);
    return stem;
}

void apus_stemmer_free(apus_stemmer *stemmer) { sb_stemmer_delete(stemmer); }

uint32_t apus_lower(uint32_t character) { return (uint32_t)utf8proc_tolower((utf8proc_int32_t)character); }
uint32_t apus_upper(uint32_t character) { return (uint32_t)utf8proc_toupper((utf8proc_int32_t)character); }

bool apus_is_separator(uint32_t character) {
    char kind = utf8proc_category_string((utf8proc_int32_t)character)[0];
    return kind == 'P' || kind == 'Z';
}

size_t apus_format_time(int64_t seconds, const char *format, void *text, size_t capacity) {
    struct tm parts;
    time_t time = seconds;
    return gmtime_r(&time, &parts) ? strftime(text, capacity, format, &parts) : 0;
}

bool apus_parse_time(const char *text, const char *format, int64_t *seconds) {
    struct tm parts = {.tm_year = 70, .tm_mday = 1};
    if (!strptime(text, format, &parts)) return false;
    long offset = parts.tm_gmtoff;
    *seconds = timegm(&parts) - offset;
    return true;
}
