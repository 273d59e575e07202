# The OCI image: Apus, redis-cli, BusyBox and their libraries, taken from this machine's Debian. ./package sources this.
# shellcheck shell=bash disable=SC2154

# The user of the images of Redis has this id, too, so their volumes can be taken over.
image_user=999

build_image() {
    local layout=$work/layout created
    local image=$layout:$version
    created=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
    fill_image_root "$work/image"
    pack --directory "$work/image" --file "$work/layer.tar" .
    mkdir -m 750 "$work/data"
    pack --directory "$work" --owner="$image_user" --group="$image_user" --file "$work/data.tar" data
    tar --concatenate --file "$work/layer.tar" "$work/data.tar"

    umoci init --layout "$layout"
    umoci new --image "$image"
    umoci raw add-layer --image "$image" --history.created "$created" --history.created_by ./package "$work/layer.tar"
    umoci config --image "$image" --no-history --created "$created" --author "The Apus project" \
        --config.user "$image_user:$image_user" --config.workingdir /data --config.volume /data \
        --config.env PATH=/usr/local/bin:/usr/bin:/bin --config.exposedports 6379/tcp --config.stopsignal SIGTERM \
        --config.entrypoint entry-point --config.cmd apus --config.cmd server \
        --config.label org.opencontainers.image.title=Apus --config.label "org.opencontainers.image.version=$version"
    umoci gc --layout "$layout"
    name_image "$layout"
    chmod -R a+rX "$layout"
    pack --directory "$layout" --file "$out/$release.oci.tar" blobs index.json manifest.json oci-layout
}

fill_image_root() {
    local tree=$1 tools libraries file name authorities=/usr/share/ca-certificates/mozilla
    tools=(/bin/busybox /usr/bin/redis-cli)
    mapfile -t libraries < <(needed_libraries "${tools[@]}")
    mkdir -p "$tree"/{dev,etc,proc,sys,usr/bin,usr/local/bin,var/lib/dpkg/status.d}
    mkdir -m 1777 "$tree/tmp"
    ln -s usr/bin "$tree/bin"
    install -t "$tree/usr/bin" "$work/apus" "${tools[@]}"
    for file in "${libraries[@]}"; do install -D "$file" "$tree$file"; done
    for name in $(busybox --list); do [ -e "$tree/usr/bin/$name" ] || ln -s busybox "$tree/usr/bin/$name"; done
    install -t "$tree/usr/local/bin" packaging/image/entry-point
    for name in redis-server valkey-server; do ln -s entry-point "$tree/usr/local/bin/$name"; done
    for name in redis-check-aof redis-check-rdb; do ln -s apus "$tree/usr/bin/$name"; done

    printf '%s\n' root:x:0:0::/:/bin/sh "apus:x:$image_user:$image_user::/data:/bin/false" >"$tree/etc/passwd"
    printf '%s\n' root:x:0: "apus:x:$image_user:" >"$tree/etc/group"
    echo 'hosts: files dns' >"$tree/etc/nsswitch.conf"
    install -D -m 644 apus.conf "$tree/usr/share/apus/apus.conf"
    # The bundle in this machine's /etc may have private authorities, so the image gets only those of Mozilla.
    awk 1 "$authorities"/*.crt | install -D -m 644 /dev/stdin "$tree/etc/ssl/certs/ca-certificates.crt"
    # OpenSSL, and so redis-cli, looks here.
    mkdir -p "$tree/usr/lib/ssl"
    ln -s /etc/ssl/certs/ca-certificates.crt "$tree/usr/lib/ssl/cert.pem"
    add_licences "$tree/usr/share/doc/apus/licences" "${tools[@]}" "${libraries[@]}" "$authorities"
    add_common_licences "$tree/usr/share/doc/apus/licences"

    # Security scanners read the versions of the libraries from these files.
    cp /etc/os-release /etc/debian_version "$tree/etc/"
    for file in "${tools[@]}" "${libraries[@]}" "$authorities"; do
        name=$(owner_of "$file")
        dpkg-query --status "$(with_architecture "$name")" >"$tree/var/lib/dpkg/status.d/$name"
    done
}

# Names the image apus:VERSION. containerd and Podman read the name from index.json, and Docker from manifest.json.
name_image() {
    local layout=$1 digest
    digest=$(jq -r '.manifests[0].digest' "$layout/index.json")
    jq --arg name "apus:$version" 'def path_of: "blobs/" + (.digest | sub(":"; "/"));
        [{Config: (.config | path_of), RepoTags: [$name], Layers: [.layers[] | path_of]}]' \
        "$layout/blobs/${digest/://}" >"$layout/manifest.json"
    jq --arg name "docker.io/library/apus:$version" '.manifests[0].annotations["io.containerd.image.name"] = $name' \
        "$layout/index.json" >"$work/index.json"
    mv "$work/index.json" "$layout/index.json"
}
