# Shared by ./run, ./test and ./bench: paths, and the installation of missing tools. This file is sourced.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cache=$root/.cache
server=$root/.build/release/apus
python=$cache/venv/bin/python

# Prints the version of Apus, which stands only in this Swift file.
product_version() { sed -n 's/.* let version = "\(.*\)"$/\1/p' "$root/Sources/Base/System/Product.swift"; }

say() { printf '\n== %s\n' "$*"; }

fail() {
    printf '%s\n' "$*" >&2
    exit 1
}

# Installs the given Debian packages if they are missing.
need_packages() {
    local missing=() package
    for package in "$@"; do
        dpkg-query -W -f '${Status}\n' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
    done
    [ ${#missing[@]} -eq 0 ] && return
    say "installing ${missing[*]}"
    local as_root=()
    [ "$(id -u)" -eq 0 ] || as_root=(sudo)
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive sh -c '
        apt-get -q update && apt-get -q install -y --no-install-recommends "$@"' - "${missing[@]}"
}

need_swift() {
    command -v swift >/dev/null || fail "Swift 6.3 is missing. It is not a Debian package, see docs/install.md"
}

# The packages of the C libraries that the server is built with.
c_libraries=(libgeos-c1v5 libjemalloc-dev libluajit-5.1-dev liblz4-dev libmicrohttpd-dev libre2-dev libssl-dev
    libstemmer-dev libutf8proc-dev libxxhash-dev libzstd-dev libcurl4-openssl-dev)

need_libraries() { need_packages "${c_libraries[@]}"; }

need_packing_tools() { need_packages binutils busybox ca-certificates dpkg-dev jq patchelf redis-tools umoci; }

# Runs `swift build`. The compiler spends much of its time waiting for memory, and needs a fifth less with jemalloc and
# huge pages.
swift_build() { LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF=thp:always,dirty_decay_ms:-1 swift build "$@"; }

# Builds the release version, which ./run, ./bench and the tests use.
build_release() {
    need_swift
    need_libraries
    if [ -x "$server" ]; then say "building"; else say "building; this takes about 10 minutes on two cores"; fi
    (set -o pipefail && cd "$root" && swift_build -c release --product apus | show_progress)
}

# Adds the time and the number of compiled modules to the output of a build. The package manager's own total keeps growing.
show_progress() {
    local line count=0 start=$SECONDS total
    # The library and the two simulators are no part of the program.
    total=$(($(find "$root"/Sources/*/[[:upper:]]* -name '*.swift' -printf '%H\n' | sort -u | wc -l) - 3))
    while IFS= read -r line; do
        if [[ $line =~ ^\[.*\]\ Compiling\ Apus([A-Za-z]+) ]] && compgen -G "$root/Sources/*/${BASH_REMATCH[1]}" >/dev/null; then
            count=$((count + 1))
            line="compiled ${BASH_REMATCH[1]}, module $count of at most $total"
        fi
        printf '%2d:%02d %s\n' $(((SECONDS - start) / 60)) $(((SECONDS - start) % 60)) "$line"
    done
}

# Creates the virtual environment of $python, with the packages of scripts/requirements.txt.
# The environment keeps a copy of that file, which shows when the packages must be installed again.
need_python() {
    need_packages python3-venv
    # Debian's build is optimized with a profile, which those of version managers are not.
    [ -x "$python" ] || /usr/bin/python3 -m venv "$cache/venv"
    local wanted=$root/scripts/requirements.txt installed=$cache/venv/requirements.txt
    cmp -s "$wanted" "$installed" && return
    say "installing Python packages"
    "$python" -m pip install --quiet --disable-pip-version-check --no-warn-conflicts --requirement "$wanted" ||
        fail "the packages of $wanted could not be installed"
    cp "$wanted" "$installed"
}

# Many programs still run redis-py 5.2, which sends other forms of some commands. It gets a folder of its own.
need_old_redis_py() {
    [ -d "$cache/redis-py-5.2/redis" ] ||
        "$python" -m pip install --quiet --disable-pip-version-check --no-warn-conflicts --target "$cache/redis-py-5.2" redis==5.2.1 ||
        fail "redis-py 5.2 could not be installed"
}

# need_peer FOLDER PACKAGE VERSION [PROGRAM] installs a server from conda-forge. Without micromamba, measurements leave that
# server out, and tests fail.
need_peer() {
    [ ! -x "$cache/$1/bin/${4:-$2}" ] || return 0
    if command -v micromamba >/dev/null; then
        say "installing $2 $3"
        micromamba create --quiet --yes --prefix "$cache/$1" --override-channels --channel conda-forge "$2=$3"
    else
        say "$2 $3 is not installed, because micromamba is missing (docs/install.md)"
    fi
}

need_valkey() { need_peer valkey valkey-server 9.1; }

need_redis8() { need_peer redis8 redis-server 8.8; }

need_minio() { need_peer minio minio-server 2025 minio; }

# The libcurl of Debian 13, which encodes queries differently from that of Debian 12.
need_newer_curl() { need_peer curl curl 8.14.1; }

need_helm() { need_peer helm kubernetes-helm 4.2 helm; }

need_kubernetes() {
    need_peer etcd etcd 3.4
    need_peer kubectl kubernetes-client 1.34 kubectl
    need_peer kubernetes kubernetes-server 1.34 kube-apiserver
}

# Unpacks packages of Debian into a folder of the cache with the name of the first. Installing them would start services.
need_unpacked() (
    [ ! -d "$cache/$1" ] || return 0
    say "unpacking $1"
    local packages=("$@") as_root=() file
    [ "$(id -u)" -eq 0 ] || as_root=(sudo)
    folder=$(mktemp -d) && trap 'rm -rf "$folder"' EXIT && cd "$folder" || return
    apt-get -q download "${packages[@]}" || { "${as_root[@]}" apt-get -q update && apt-get -q download "${packages[@]}"; } ||
        return
    for file in ./*.deb; do dpkg-deb --extract "$file" unpacked || return; done
    mv unpacked "$cache/$1"
)

need_prometheus() { need_unpacked prometheus prometheus-redis-exporter; }

need_nutcracker() { need_unpacked nutcracker; }
