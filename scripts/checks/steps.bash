#!/usr/bin/env bash
# The commands of the jobs of ./test. Usage: steps.bash FUNCTION [ARGUMENT ...]
set -euo pipefail
# shellcheck source=../common.bash
source "$(dirname "$0")/../common.bash"
cd "$root"
# shellcheck source=tools.bash
source scripts/checks/tools.bash
# Without cached bytecode, each of the many processes of pytest would compile all tests again.
unset PYTHONDONTWRITEBYTECODE
FUZZ_SEED=${FUZZ_SEED:-$((RANDOM << 15 | RANDOM))}
simulator=.build/release/apus-simulate
# A folder of its own lets the debug build use the cores that the release build leaves idle. Failed assertions name their
# lines without debug information.
debug=$root/.build/tests/debug
debug_options=(--scratch-path .build/tests -debug-info-format none)

build_debug() { swift_build "${debug_options[@]}" "$@"; }

# If APUS_SERVER names another server, nothing needs to be built.
build_server() { [ -n "${APUS_SERVER:-}" ] || build_release; }

with_debug_build() {
    export APUS_SERVER=${APUS_SERVER:-"'$debug/apus' server"}
    simulator=$debug/apus-simulate
    "$@"
}

with_release_build() { APUS_SERVER=${APUS_SERVER:-"'$server' server"} "$@"; }

# with_cold_values packed|tiered STEP ... runs a step on servers that make each value cold after each command.
with_cold_values() {
    local -A options=([packed]="--value-compression yes" [tiered]="--tier-dir tier --tier-size 1gb")
    export APUS_TEST_OPTIONS="--debug-cold-values yes ${options[$1]}"
    "${@:2}"
}

# call_python FOLDER MODULE FUNCTION
call_python() { PYTHONPATH=$1:Tests/integration timeout 1200 "$python" -c "import $2; $2.$3()"; }

# download_suites PART ... does in advance what these parts do in their first run.
download_suites() {
    local part
    for part in "$@"; do
        case $part in
            conformance) call_python Tests/conformance conformance fetch_suite ;;
            libraries) call_python Tests/conformance library_suites install ;;
            install) [ "$(id -u)" -ne 0 ] || call_python Tests/packaging machines minimal_root ;;
        esac || echo "the part $part will try its download again"
    done
}

# run_pytest SECONDS ARGUMENT ...
run_pytest() {
    timeout --signal=INT "$1" "$python" -m pytest -q -p no:cacheprovider --durations 15 --durations-min 2 "${@:2}"
}

lint() {
    swift format lint -s -p -r Package.swift Sources Tests
    "$python" scripts/check_folders.py
    "$python" scripts/check_exits.py
    "$python" scripts/lint_scripts.py
    # A Node.js that is not Debian's finds Debian's modules only by NODE_PATH.
    NODE_PATH=/usr/share/nodejs eslint Sources/C/CPages/web
    tsc --project Sources/C/CPages
    echo "no problems found"
}

references() { "$debug/apus-reference" --check && echo "the references are up to date"; }

# unit --filter|--skip runs the tests of the library, or all others. Beside tests that compute, dozens of the library's
# servers would wait for a free thread, and their timers would take most of the CPU.
unit() { swift test "${debug_options[@]}" --skip-build "$1" '^LibraryTests\.'; }

model() { "$python" Tests/model/check.py "$@"; }

simulate() { timeout 3600 "$simulator" "$@"; }

# Prints a number that chooses a part of some tests. It follows from the committed sources, so a run can be repeated.
turn() {
    local tree
    tree=$(git rev-parse HEAD:Sources 2>/dev/null) || tree=0
    echo $((16#${tree:0:2}))
}

model_in_turns() { model --turn "$(turn)"; }

# Runs an eighth of the 200 seeds.
simulate_in_turns() { simulate --first $(($(turn) % 8 * 25)) --seeds 25; }

# fuzz_commands [CALLS [OPTION ...]] sends random calls to nodes in one process.
fuzz_commands() {
    timeout 600 "$simulator" commands --calls "${1:-1000000}" --seed "$FUZZ_SEED" --payloads Tests/PersistenceTests "${@:2}"
}

# Sends mutated packets and nodes.conf files to nodes in one process.
fuzz_bus() { timeout 600 "$simulator" fuzz --packets "${1:-50000}" --first "$FUZZ_SEED"; }

# Most tests spend their time waiting for servers, so there are more processes than cores. A process takes a run of
# tests, which share their servers, and then helps the others.
integration() {
    local processes=$(($(nproc) < 4 ? 3 * $(nproc) : 12))
    run_pytest 3300 Tests/integration -o faulthandler_timeout=120 -n "$processes" --dist worksteal "$@"
}

integration_in_turns() { integration --turn "$(turn)" "$@"; }

crash() { timeout 7200 "$python" Tests/crash/crash.py --seed "$FUZZ_SEED" "$@"; }

# The swarm shares modules with other tests. It limits each of its waits, so it needs no timeout.
swarm_modules=Tests/integration:Tests/fuzz:Tests/crash

# Optimizes, but keeps all assertions. It inlines less than a release build, which saves more time than its runs lose.
build_with_assertions() {
    [ -n "${APUS_SERVER:-}" ] || swift_build -c release --scratch-path .build/asserting -debug-info-format none \
        -Xswiftc -assert-config -Xswiftc Debug -Xswiftc -Osize -Xswiftc -Xllvm -Xswiftc -sil-disable-pass=cmo --product apus
}

lockstep() { PYTHONPATH=$swarm_modules "$python" Tests/chaos/lockstep.py "$@"; }

# In real time, the swarm needs a network namespace, which a user other than root gets inside a user namespace.
chaos() {
    local wrapper=()
    if [ "$(id -u)" -ne 0 ] && unshare --map-root-user true 2>/dev/null; then wrapper=(unshare --map-root-user); fi
    PYTHONPATH=$swarm_modules "${wrapper[@]}" "$python" Tests/chaos/chaos.py "$@"
}

fuzz() { timeout 7200 "$python" Tests/fuzz/fuzz.py --seed "$FUZZ_SEED" "$@"; }

conformance() { timeout 7200 "$python" Tests/conformance/conformance.py "$@"; }

libraries() { PYTHONPATH=Tests/integration "$python" Tests/conformance/library_suites.py "$@"; }

redis_py() { PYTHONPATH=Tests/integration "$python" Tests/conformance/redis_py.py "$@"; }

# Builds the packages, and installs and runs them on machines that are containers. Most of these tests need root.
# A file stays in one process, because its tests share a Debian root or an unpacked image.
install_packages() {
    ./package
    PYTHONPATH=Tests/integration run_pytest 1800 Tests/packaging -rfEs -n 3 --dist loadfile "$@"
}

# Packs the program of `build_server`. Another build would wait for the build folder, and could replace a running server.
install_built_packages() {
    [ -n "${APUS_SERVER:-}" ] || export APUS_PROGRAM=${APUS_PROGRAM:-$server}
    install_packages "$@"
}

run_in_podman() {
    ./package
    PYTHONPATH=Tests/integration:Tests/packaging run_pytest 900 Tests/podman "$@"
}

build_for_arm64() { bash Tests/arm64/build.bash; }

on_arm64() { APUS_SERVER=$root/.build/arm64/apus-emulated "$@"; }

two_processors() { PYTHONPATH=Tests/integration run_pytest 1800 Tests/arm64 -n 2 "$@"; }

kubernetes() { PYTHONPATH=Tests/integration run_pytest 1800 Tests/kubernetes "$@"; }

build_with_sanitizer() {
    local object=$root/.build/races/races.o wraps
    mkdir -p .build/races
    clang -O2 -fPIC -Wall -Werror -c Tests/fuzz/races.c -o "$object"
    mapfile -t wraps < <(nm -j "$object" | sed -n 's/^__wrap_/-Xlinker\n--wrap=/p')
    swift_build --sanitize=thread -Xswiftc -O -Xswiftc -gline-tables-only -Xlinker "$object" "${wraps[@]}" \
        --scratch-path .build/races --product apus
}

# with_sanitizer NAME STEP ... runs a step on servers under ThreadSanitizer, and also fails if they report a race.
with_sanitizer() {
    local reports=$cache/test/$1 status=0
    rm -rf "$reports" && mkdir -p "$reports"
    export TSAN_OPTIONS="log_path=$reports/report suppressions=$root/Tests/fuzz/races.txt"
    export APUS_SERVER="$root/.build/races/debug/apus server" APUS_TEST_WORKERS=4 APUS_TEST_SLOWDOWN=10
    "${@:2}" || status=$?
    if grep -rh '^SUMMARY' "$reports" | sort | uniq -c; then fail "error: the sanitizer's reports are in $reports"; fi
    return "$status"
}

# Builds and runs a program outside the checkout, which gets the present files of Apus from a git URL, by a version.
package() (
    folder=$(mktemp -d) && trap 'rm -rf "$folder"' EXIT
    mkdir "$folder/apus" && git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -xC "$folder/apus" &&
        cp -r Tests/package "$folder/consumer" && cd "$folder/apus" && git init -q && git add -A &&
        git -c user.name=test -c user.email=test@localhost commit -qm test && git tag "$(product_version)" &&
        APUS_VERSION=$(product_version) APUS_URL="file://$folder/apus" timeout 3600 swift run --package-path "$folder/consumer" "$@" Server
)

# upgrade_from COMMIT PATH ... builds an earlier commit, and runs these tests, which upgrade a running cluster of it.
upgrade_from() {
    local folder=$cache/earlier-$1
    if [ ! -x "$folder/.build/release/apus" ]; then
        mkdir -p "$folder" && git archive "$1" | tar -xC "$folder" &&
            swift_build --package-path "$folder" -c release -debug-info-format none --product apus || return
    fi
    APUS_EARLIER="$folder/.build/release/apus server" PYTHONPATH=Tests/integration run_pytest 1800 "${@:2}"
}

"$@"
