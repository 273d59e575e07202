"""Stands in for the name server, so that no test asks a real one."""

from pathlib import Path

from nodes import preloading

SOURCE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};
    numeric.ai_flags |= AI_NUMERICHOST;
    char address[32];
    int number;
    if (name && !strcmp(name, "self.test")) name = "127.0.1.1";
    if (name && sscanf(name, "node%d", &number) == 1) {
        sprintf(address, "127.0.0.%d", number);
        name = address;
    }
    return real(name, service, &numeric, found);
}
"""


def name_server(folder: Path) -> dict[str, str]:
    """Returns an environment in which nodeN.test is 127.0.0.N, self.test is 127.0.1.1, and other names are unknown."""
    environment: dict[str, str] = preloading(SOURCE, folder)
    return environment
