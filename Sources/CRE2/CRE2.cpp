// The C interface to RE2.

#include "CRE2.h"

#include <re2/re2.h>

struct apus_pattern : RE2 {
    using RE2::RE2;
};

apus_pattern *apus_pattern_compile(const void *text, size_t count, bool ignores_case) {
    RE2::Options options;
    options.set_encoding(RE2::Options::EncodingLatin1);
    options.set_case_sensitive(!ignores_case);
    options.set_dot_nl(true);
    options.set_never_capture(true);
    options.set_log_errors(false);
    options.set_max_mem(1 << 20);
    return new apus_pattern({static_cast<const char *>(text), count}, options);
}

const char *apus_pattern_error(const apus_pattern *pattern) {
    return pattern->ok() ? nullptr : pattern->error().c_str();
}

bool apus_pattern_matches(const apus_pattern *pattern, const void *text, size_t count) {
    return pattern->Match({static_cast<const char *>(text), count}, 0, count, RE2::UNANCHORED, nullptr, 0);
}

void apus_pattern_free(apus_pattern *pattern) { delete pattern; }
