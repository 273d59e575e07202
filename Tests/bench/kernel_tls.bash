#!/usr/bin/env bash
# Runs kernel_tls.c under a Debian kernel in QEMU, for machines whose own kernel has no TLS.
#
#     apt-get install qemu-system-x86 busybox libssl-dev
#     apt-get download linux-image-VERSION-cloud-amd64-unsigned
#     Tests/bench/kernel_tls.bash linux-image-*.deb [--kvm]
#
# With --kvm, the figures are real time. Without it, QEMU emulates the CPU, and a nanosecond is one instruction.
set -euo pipefail

package=${1:?usage: kernel_tls.bash KERNEL.deb [--kvm]}
if [[ ${2:-} == --kvm ]]; then
    machine=(-accel kvm -cpu host) rounds=201
else
    # ERMS and FSRM are off, because `rep movsb` counts once per byte. VAES is off, so both sides use AES-NI.
    machine=(-accel tcg -cpu max,-erms,-fsrm,-vaes -icount shift=0,sleep=off) rounds=3
fi

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
root=$folder/root
mkdir -p "$root"/{bin,proc,libraries,lib64}
dpkg -x "$package" "$folder/kernel"
cc -O2 "$(dirname "$0")/kernel_tls.c" -o "$root/bin/kernel_tls" -lssl -lcrypto
cp "$(command -v busybox)" "$root/bin"
cp /lib64/ld-linux-x86-64.so.2 "$root/lib64"
{ ldd "$root"/bin/* || true; } | awk '/=>/ { print $3 }' | sort -u | xargs cp -t "$root/libraries"

# The numbers give the order of loading. A kernel may have some of these modules built in.
number=0
for module in cryptd crypto_simd gf128mul aesni-intel tls; do
    file=$(find "$folder/kernel" -name "$module.ko*")
    [[ -z $file ]] || xz -dcf "$file" > "$root/$number.ko"
    number=$((number + 1))
done

cat > "$root/init" <<END
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
ip link set lo up
sysctl -qw net.core.rmem_max=4194304 net.core.wmem_max=4194304
for module in /*.ko; do insmod \$module; done
uname -r
grep 'driver.*: generic-gcm' /proc/crypto
kernel_tls $rounds && echo 'All payloads were correct.'
reboot -f
END
chmod +x "$root/init"
(cd "$root" && find . | busybox cpio -o -H newc) > "$folder/initramfs"

timeout --foreground 600 qemu-system-x86_64 "${machine[@]}" -m 512 -nodefaults -display none -serial stdio -no-reboot \
    -kernel "$folder"/kernel/boot/vmlinuz-* -initrd "$folder/initramfs" \
    -append 'console=ttyS0 quiet panic=-1 cryptomgr.notests tsc=reliable LD_LIBRARY_PATH=/libraries' \
    < /dev/null | tee "$folder/output"
grep -q 'All payloads were correct' "$folder/output"
