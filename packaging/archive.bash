# The .tar.gz, which carries every library except those of glibc. ./package sources this.
# shellcheck shell=bash disable=SC2154

build_archive() {
    local tree=$work/$release libraries library owner carried=()
    libraries=$(needed_libraries)
    for library in $libraries; do
        owner=$(owner_of "$library")
        [ "$owner" = libc6 ] || carried+=("$library")
    done
    install -D -t "$tree/bin" "$work/apus"
    install -D -m 644 -t "$tree/lib" "${carried[@]}"
    # Unlike RUNPATH, RPATH also applies to the libraries that other libraries need.
    patchelf --force-rpath --set-rpath "\$ORIGIN/../lib" "$tree/bin/apus"
    install -m 644 -t "$tree" apus.conf
    add_manual "$tree"
    add_shell_files "$tree/share" site-functions
    add_licences "$tree/licences" "${carried[@]}"
    add_common_licences "$tree/licences"
    pack --directory "$work" "$release" | gzip -n >"$out/$release.tar.gz"
}
