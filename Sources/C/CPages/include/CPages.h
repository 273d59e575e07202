// The files of the console. They are constant data of the executable, so they use no memory until they are served.

#pragma once

#include <stddef.h>

/// Returns the bytes of the file with a path such as `/index.html`, and stores their number; NULL if there is none.
const void *_Nullable apus_page(const char *_Nonnull path, size_t *_Nonnull count);
