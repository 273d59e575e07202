// The C interface to RE2.

#include "CRE2.h"

#include <algorithm>
#include <re2/re2.h>
#include <string>

struct apus_pattern : RE2 {
    using RE2::RE2;
};

/// Whether a pattern may have alternatives that begin with the same bytes above 127, perhaps written as escapes.
static bool may_share_high_bytes(const std::string &text) {
    return text.find('|') != std::string::npos &&
           std::any_of(text.begin(), text.end(), [](unsigned char byte) { return byte > 127 || byte == '\\'; });
}

apus_pattern *apus_pattern_compile(const void *text, size_t count, bool is_utf8, bool ignores_case) {
    RE2::Options options;
    options.set_encoding(is_utf8 ? RE2::Options::EncodingUTF8 : RE2::Options::EncodingLatin1);
    options.set_case_sensitive(!ignores_case);
    options.set_dot_nl(!is_utf8);
    options.set_never_capture(true);
    options.set_log_errors(false);
    options.set_max_mem(1 << 20);
    std::string source(static_cast<const char *>(text), count);
    auto *pattern = new apus_pattern(source, options);
    if (is_utf8 || !pattern->ok() || !may_share_high_bytes(source)) return pattern;
    // RE2 2022-06 searches for the common prefix of alternatives as if it were UTF-8, and so misses it. A first
    // alternative that never matches leaves the pattern without a prefix.
    delete pattern;
    return new apus_pattern("\\b\\B|" + source, options);
}

const char *apus_pattern_error(const apus_pattern *pattern) {
    return pattern->ok() ? nullptr : pattern->error().c_str();
}

int apus_pattern_size(const apus_pattern *pattern) { return pattern->ProgramSize(); }

bool apus_pattern_matches(const apus_pattern *pattern, const void *text, size_t count) {
    return pattern->Match({static_cast<const char *>(text), count}, 0, count, RE2::UNANCHORED, nullptr, 0);
}

void apus_pattern_free(apus_pattern *pattern) { delete pattern; }
