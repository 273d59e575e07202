# The Debian packages apus and apus-dbgsym. ./package sources this.
# shellcheck shell=bash disable=SC2154

build_debian_package() {
    local tree=$work/debian/apus
    local documents=$tree/usr/share/doc/apus units=$tree/lib/systemd/system
    install -D -t "$tree/usr/bin" "$work/apus"
    mkdir -p "$units" "$tree/usr/share/apus"
    sed 's/@SUFFIX@//g' packaging/debian/apus.service.in >"$units/apus.service"
    sed 's/@SUFFIX@/-%i/g' packaging/debian/apus.service.in >"$units/apus@.service"
    cat apus.conf packaging/debian/service.conf >"$tree/usr/share/apus/apus.conf"
    add_shell_files "$tree/usr/share" vendor-completions

    add_licences "$documents/licences"
    cat packaging/debian/copyright LICENSE >"$documents/copyright"
    add_manual "$documents"
    ln -s ../../apus/apus.conf "$documents/apus.conf"
    fill packaging/debian/changelog "$work/debian/changelog"
    gzip -9n <"$work/debian/changelog" >"$documents/changelog.gz"

    install -D -t "$tree/DEBIAN" packaging/debian/{postinst,prerm,postrm}
    fill packaging/debian/control "$work/debian/control"
    (cd "$work" && dpkg-shlibdeps -Tdebian/apus.substvars debian/apus/usr/bin/apus)
    seal_debian_package apus
}

build_symbols_package() {
    local tree=$work/debian/apus-dbgsym
    install -D -m 644 "$out/$release.debug" "$tree/usr/lib/debug/.build-id/${build_id:0:2}/${build_id:2}.debug"
    mkdir -p "$tree/usr/share/doc" "$tree/DEBIAN"
    ln -s apus "$tree/usr/share/doc/apus-dbgsym"
    seal_debian_package apus-dbgsym -z1 # Most of the file is compressed already.
}

# seal_debian_package NAME [OPTION ...] adds the control file and the checksums, and runs dpkg-deb with the options.
seal_debian_package() (
    cd "$work" || exit
    dpkg-gencontrol "-p$1" "-Tdebian/$1.substvars" "-Pdebian/$1"
    cd "debian/$1" || exit
    find . -type f ! -path './DEBIAN/*' -printf '%P\0' | sort -z | xargs -0 md5sum >DEBIAN/md5sums
    dpkg-deb --root-owner-group -Zxz "${@:2}" --build . "$out" >/dev/null
)
