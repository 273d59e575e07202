# shellcheck shell=bash
# Installs the tools that the parts of ./test need. steps.bash sources this file.

declare -A debian_packages=(
    [lint]="eslint git node-chalk node-js-yaml node-strip-ansi node-text-table node-typescript shellcheck"
    [model]="spin gcc libc6-dev"
    [integration]="chromium chromium-driver fonts-inter nginx-light ruby-sidekiq redis-server redis-tools valgrind
        node-redis binutils curl haproxy iproute2 openssl"
    [chaos]="iproute2 nftables util-linux"
    [lockstep]="gcc libc6-dev util-linux"
    [fuzz]="redis-server"
    [conformance]="redis-tools tcl tcl-tls openssl procps"
    [libraries]="iproute2 util-linux"
    [install]="curl debootstrap docker-compose fish iproute2 lintian openssl skopeo systemd-container util-linux yq zsh"
    [kubernetes]="openssl"
    [podman]="podman runc"
    [arm64]="debian-archive-keyring qemu-user-static"
    [races]="redis-server redis-tools"
    [package]="git"
    [upgrade]="git"
    [redis-py]="iproute2 util-linux"
)

# Installs the packages that can replace a header or a tool of the build. The others may be installed while it runs.
install_build_tools() {
    need_libraries
    need_packages binutils gcc git libc6-dev openssl valgrind
}

# install_tools PART ...
install_tools() {
    local part packages
    [[ " $* " != *" cold "* ]] || set -- "$@" integration conformance chaos
    [[ " $* " != *" arm64 "* ]] || set -- "$@" conformance
    mapfile -t packages < <(for part in "$@"; do echo "${debian_packages[$part]:-}"; done | xargs -rn 1 | sort -u)
    need_libraries
    need_packages "${packages[@]}"
    for part in "$@"; do
        [[ $part =~ ^(unit|simulate|package)$ ]] || need_python
        if [[ $part =~ ^(integration|races|fuzz)$ ]]; then need_valkey; fi
        if [[ $part =~ ^(integration|races|fuzz|redis-py)$ ]]; then need_redis8; fi
        if [ "$part" = integration ]; then need_prometheus && need_old_redis_py && need_minio && need_newer_curl; fi
        if [ "$part" = install ]; then need_packing_tools && need_helm && need_minio; fi
        if [ "$part" = podman ]; then need_packing_tools; fi
        if [ "$part" = kubernetes ]; then need_helm && need_kubernetes; fi
    done
}
