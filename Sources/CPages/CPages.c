// Embeds the folder `web`. A new file needs an entry here, which a test checks.

#include "CPages.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char icon_svg[] = {
#embed "web/icon.svg"
};

#define PAGE(path, bytes) {path, bytes, sizeof bytes}

static const struct {
    const char *path;
    const unsigned char *bytes;
    size_t count;
} pages[] = {
    PAGE("/icon.svg", icon_svg),
};

const void *apus_page(const char *path, size_t *count) {
    for (size_t index = 0; index < sizeof pages / sizeof *pages; index++) {
        if (strcmp(path, pages[index].path) != 0) continue;
        *count = pages[index].count;
        return pages[index].bytes;
    }
    return NULL;
}
