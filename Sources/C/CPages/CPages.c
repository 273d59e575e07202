// Embeds the folder `web`. A new file needs an entry here, which a test checks.

#include "CPages.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char actions_js[] = {
#embed "web/actions.js"
};
static const unsigned char analysis_activity_js[] = {
#embed "web/analysis/activity.js"
};
static const unsigned char analysis_memory_js[] = {
#embed "web/analysis/memory.js"
};
static const unsigned char base_api_js[] = {
#embed "web/base/api.js"
};
static const unsigned char base_dom_js[] = {
#embed "web/base/dom.js"
};
static const unsigned char base_format_js[] = {
#embed "web/base/format.js"
};
static const unsigned char base_journal_js[] = {
#embed "web/base/journal.js"
};
static const unsigned char base_members_js[] = {
#embed "web/base/members.js"
};
static const unsigned char base_model_js[] = {
#embed "web/base/model.js"
};
static const unsigned char base_repeat_js[] = {
#embed "web/base/repeat.js"
};
static const unsigned char base_standalone_js[] = {
#embed "web/base/standalone.js"
};
static const unsigned char base_watch_js[] = {
#embed "web/base/watch.js"
};
static const unsigned char base_widgets_js[] = {
#embed "web/base/widgets.js"
};
static const unsigned char base_words_js[] = {
#embed "web/base/words.js"
};
static const unsigned char commands_consent_js[] = {
#embed "web/commands/consent.js"
};
static const unsigned char commands_help_js[] = {
#embed "web/commands/help.js"
};
static const unsigned char commands_page_js[] = {
#embed "web/commands/page.js"
};
static const unsigned char commands_routing_js[] = {
#embed "web/commands/routing.js"
};
static const unsigned char commands_syntax_js[] = {
#embed "web/commands/syntax.js"
};
static const unsigned char console_css[] = {
#embed "web/console.css"
};
static const unsigned char console_js[] = {
#embed "web/console.js"
};
static const unsigned char icon_svg[] = {
#embed "web/icon.svg"
};
static const unsigned char index_html[] = {
#embed "web/index.html"
};
static const unsigned char keys_details_js[] = {
#embed "web/keys/details.js"
};
static const unsigned char keys_editor_js[] = {
#embed "web/keys/editor.js"
};
static const unsigned char keys_indexes_js[] = {
#embed "web/keys/indexes.js"
};
static const unsigned char keys_page_js[] = {
#embed "web/keys/page.js"
};
static const unsigned char keys_readers_js[] = {
#embed "web/keys/readers.js"
};
static const unsigned char keys_scan_js[] = {
#embed "web/keys/scan.js"
};
static const unsigned char keys_search_js[] = {
#embed "web/keys/search.js"
};
static const unsigned char keys_types_js[] = {
#embed "web/keys/types.js"
};
static const unsigned char keys_value_js[] = {
#embed "web/keys/value.js"
};
static const unsigned char keys_writers_js[] = {
#embed "web/keys/writers.js"
};
static const unsigned char login_js[] = {
#embed "web/login.js"
};
static const unsigned char map_activity_js[] = {
#embed "web/map/activity.js"
};
static const unsigned char map_figures_js[] = {
#embed "web/map/figures.js"
};
static const unsigned char map_layout_js[] = {
#embed "web/map/layout.js"
};
static const unsigned char map_lists_js[] = {
#embed "web/map/lists.js"
};
static const unsigned char map_map_css[] = {
#embed "web/map/map.css"
};
static const unsigned char map_page_js[] = {
#embed "web/map/page.js"
};
static const unsigned char map_picture_js[] = {
#embed "web/map/picture.js"
};
static const unsigned char map_ring_js[] = {
#embed "web/map/ring.js"
};
static const unsigned char map_traffic_js[] = {
#embed "web/map/traffic.js"
};
static const unsigned char node_chart_js[] = {
#embed "web/node/chart.js"
};
static const unsigned char node_gateway_js[] = {
#embed "web/node/gateway.js"
};
static const unsigned char node_latency_js[] = {
#embed "web/node/latency.js"
};
static const unsigned char node_page_js[] = {
#embed "web/node/page.js"
};
static const unsigned char node_reports_js[] = {
#embed "web/node/reports.js"
};

#define PAGE(path, bytes) {path, bytes, sizeof bytes}

static const struct {
    const char *path;
    const unsigned char *bytes;
    size_t count;
} pages[] = {
    PAGE("/actions.js", actions_js),
    PAGE("/analysis/activity.js", analysis_activity_js),
    PAGE("/analysis/memory.js", analysis_memory_js),
    PAGE("/base/api.js", base_api_js),
    PAGE("/base/dom.js", base_dom_js),
    PAGE("/base/format.js", base_format_js),
    PAGE("/base/journal.js", base_journal_js),
    PAGE("/base/members.js", base_members_js),
    PAGE("/base/model.js", base_model_js),
    PAGE("/base/repeat.js", base_repeat_js),
    PAGE("/base/standalone.js", base_standalone_js),
    PAGE("/base/watch.js", base_watch_js),
    PAGE("/base/widgets.js", base_widgets_js),
    PAGE("/base/words.js", base_words_js),
    PAGE("/commands/consent.js", commands_consent_js),
    PAGE("/commands/help.js", commands_help_js),
    PAGE("/commands/page.js", commands_page_js),
    PAGE("/commands/routing.js", commands_routing_js),
    PAGE("/commands/syntax.js", commands_syntax_js),
    PAGE("/console.css", console_css),
    PAGE("/console.js", console_js),
    PAGE("/icon.svg", icon_svg),
    PAGE("/index.html", index_html),
    PAGE("/keys/details.js", keys_details_js),
    PAGE("/keys/editor.js", keys_editor_js),
    PAGE("/keys/indexes.js", keys_indexes_js),
    PAGE("/keys/page.js", keys_page_js),
    PAGE("/keys/readers.js", keys_readers_js),
    PAGE("/keys/scan.js", keys_scan_js),
    PAGE("/keys/search.js", keys_search_js),
    PAGE("/keys/types.js", keys_types_js),
    PAGE("/keys/value.js", keys_value_js),
    PAGE("/keys/writers.js", keys_writers_js),
    PAGE("/login.js", login_js),
    PAGE("/map/activity.js", map_activity_js),
    PAGE("/map/figures.js", map_figures_js),
    PAGE("/map/layout.js", map_layout_js),
    PAGE("/map/lists.js", map_lists_js),
    PAGE("/map/map.css", map_map_css),
    PAGE("/map/page.js", map_page_js),
    PAGE("/map/picture.js", map_picture_js),
    PAGE("/map/ring.js", map_ring_js),
    PAGE("/map/traffic.js", map_traffic_js),
    PAGE("/node/chart.js", node_chart_js),
    PAGE("/node/gateway.js", node_gateway_js),
    PAGE("/node/latency.js", node_latency_js),
    PAGE("/node/page.js", node_page_js),
    PAGE("/node/reports.js", node_reports_js),
};

const void *apus_page(const char *path, size_t *count) {
    for (size_t index = 0; index < sizeof pages / sizeof *pages; index++) {
        if (strcmp(path, pages[index].path) != 0) continue;
        *count = pages[index].count;
        return pages[index].bytes;
    }
    return NULL;
}
