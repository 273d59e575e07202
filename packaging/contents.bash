# The contents that several packages share: libraries, licences, the manual page and completions. ./package sources this.
# shellcheck shell=bash disable=SC2154

# fill TEMPLATE TARGET copies a file, and replaces the words between @ signs.
fill() {
    local directives
    directives=$(sed -n 's/^# \([a-z][a-z0-9-]*\)\( .*\)\?$/--\1/p' apus.conf | sort -u | paste -s -d ' ')
    mkdir -p "$(dirname "$2")"
    sed -e "s/@VERSION@/$version/g; s/@ARCHITECTURE@/$architecture/; s/@BUILD_ID@/$build_id/" \
        -e "s/@DAY@/$(date -u -d "@$SOURCE_DATE_EPOCH" +%F)/; s/@DATE@/$(date -u -R -d "@$SOURCE_DATE_EPOCH")/" \
        -e "s/@DIRECTIVES@/$directives/" "$1" >"$2"
}

# Prints the paths of all shared libraries that the given programs load, including the dynamic linker.
libraries_of() {
    local listing
    listing=$(ldd "$@")
    [[ $listing != *"not found"* ]] || fail "a library is missing: $listing"
    sed -n 's|^\t\(.* => \)\?\(/.*\) (0x.*|\2|p' <<<"$listing" | sort -u
}

# Prints the paths of the libraries that the program loads with dlopen, which ldd does not show.
loaded_libraries() {
    local folder
    folder=/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)
    sed -n "s|^#define LOADED_LIBRARY \"\(.*\)\"|$folder/\1|p" Sources/C/CHTTP/CHTTP.c Sources/C/CCurl/CCurl.c
    sed -n "s|.* let loadedLibrary = \"\(.*\)\"|$folder/\1|p" Sources/Features/Search/Shapes/Geometry.swift
}

# Prints the paths of all shared libraries that the program and the given tools need.
needed_libraries() {
    local loaded linked
    mapfile -t loaded < <(loaded_libraries)
    linked=$(libraries_of "$program" "${loaded[@]}" "$@") || return
    printf '%s\n' "${loaded[@]}" "$linked"
}

# Prints the Debian package that has installed a file. dpkg may know a file of /usr/lib by its name in /lib.
owner_of() {
    local path found
    path=$(realpath "$1")
    found=$(dpkg-query --search "$path" 2>/dev/null || dpkg-query --search "${path#/usr}") ||
        fail "$1 is not from a Debian package, so its licence is unknown"
    sed -n '/^diversion /!s/[:,].*//p' <<<"$found"
}

# Prints the full name of a package, which may be installed for several architectures.
with_architecture() { dpkg-query --show -f '${Package}:${Architecture}\n' "$1" | grep -E ":($architecture|all)$"; }

# add_licences FOLDER [FILE ...] stores the licences of the program, of its static libraries, and of the given files.
add_licences() {
    local folder=$1 file owner package toolchain archives
    shift
    toolchain=$(swiftc -print-target-info | jq -r .paths.runtimeResourcePath)/../..
    install -D -m 644 LICENSE "$folder/apus.txt"
    install -m 644 "$toolchain/share/swift/LICENSE.txt" "$folder/swift-runtime.txt"
    for package in $(jq -r '.pins[].identity' Package.resolved); do
        [ -d ".build/checkouts/$package" ] || swift package resolve
        install -m 644 ".build/checkouts/$package/LICENSE.txt" "$folder/$package.txt"
    done
    mapfile -t archives < <(grep -oP '":\Klib[^"]*\.a(?=")' Package.swift Sources/C/*/module.modulemap --no-filename | sort -u)
    for file in "${archives[@]/#//usr/lib/$(dpkg-architecture -qDEB_HOST_MULTIARCH)/}" "$@"; do
        owner=$(owner_of "$file")
        {
            dpkg-query --show -f 'Debian source package: ${source:Package} ${source:Version}\n\n' "$(with_architecture "$owner")"
            cat "/usr/share/doc/$owner/copyright"
        } >"$folder/$owner.txt"
    done
}

# Adds the texts that the licences in a folder only refer to. Every Debian system has them, but others do not.
add_common_licences() {
    local text
    for text in /usr/share/common-licenses/*; do
        if grep -qsF "$text" "$1"/*.txt; then cp "$text" "$1/"; fi
    done
}

# add_manual FOLDER adds the pages and the deployment files. It leaves out deploy/.env, which has passwords.
add_manual() { cp -r --parents --no-preserve=mode ./*.md docs deploy/*.yaml deploy/{alerts.yml,grafana.json,helm} "$1/"; }

# add_shell_files SHARE ZSH_FOLDER adds the manual page and the completions to a folder such as /usr/share.
add_shell_files() {
    fill packaging/apus.1 "$1/man/man1/apus.1"
    gzip -9n "$1/man/man1/apus.1"
    fill packaging/completions/apus.bash "$1/bash-completion/completions/apus"
    fill packaging/completions/apus.fish "$1/fish/vendor_completions.d/apus.fish"
    fill packaging/completions/apus.zsh "$1/zsh/$2/_apus"
}

# Runs tar so that its output depends only on the contents of the files.
pack() { tar --create --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "$@"; }
