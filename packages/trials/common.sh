# shellcheck shell=bash disable=SC2034
# What all trials use.
set -Eeuo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
repository=$PWD
target=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}")
out=$target/packages
version=$(cargo pkgid -p ringlog | sed 's/.*[@#]//')
own=$(dpkg --print-architecture)
unset "${!RINGLOG_@}"

fail() { echo "error: $*" >&2; exit 1; }
ok() { echo "ok: $*"; }
needs() { for tool; do command -v "$tool" > /dev/null || fail "$tool is missing; see the head of $0"; done; }
[ "$(id -u)" = 0 ] || fail "this needs root"

# Commands for the end of the trial. The last one runs first.
cleanups=()
at_end() { cleanups=("$*" "${cleanups[@]}"); }
trap 'for cleanup in "${cleanups[@]}"; do eval "$cleanup" &> /dev/null || true; done' EXIT
trap 'echo "error: ${BASH_SOURCE[0]}:$LINENO: $BASH_COMMAND" >&2' ERR
work=$(mktemp -d)
at_end rm -rf --one-file-system "$work"

is() { [ "$1" = "$2" ] || fail "expected '$2', found '$1' (${BASH_SOURCE[1]}:${BASH_LINENO[0]})"; }
has() { [[ $1 == *"$2"* ]] || fail "expected '$2' in '$1' (${BASH_SOURCE[1]}:${BASH_LINENO[0]})"; }
eventually() { # COMMAND…
  local end=$((SECONDS + 180))
  until "$@" &> "$work/attempt"; do
    [ $SECONDS -lt $end ] || fail "$*: $(cat "$work/attempt")"
    sleep 0.5
  done
}

# Creates a network with a loopback interface and nothing else, and sets `network` to its name.
new_network() {
  network=ringlog-try-$$-${#cleanups[@]}
  ip netns add "$network"
  at_end ip netns delete "$network"
  ip -netns "$network" link set lo up
}

# These call the function `ringlog`, which each trial defines.
records=0
write_records() {
  [ $records != 0 ] || ringlog topic create orders --partitions 3 < /dev/null
  seq $((records + 1)) $((records + 1000)) | ringlog produce orders
  records=$((records + 1000))
}
all_records_are_there() {
  is "$(ringlog consume orders --until-end < /dev/null | sort --numeric-sort | cksum)" "$(seq $records | cksum)"
}

# A store of its own, so that the images and containers of the machine are not touched.
podman() {
  command podman --root "$work/images" --runroot "$work/running" --tmpdir "$work/podman" \
    --storage-driver overlay --storage-opt overlay.skip_mount_home=true \
    --cgroup-manager cgroupfs --events-backend none --runtime runc "$@"
}
build_image() {
  at_end podman rm --all --force --time 0
  podman build --quiet --format docker --platform "linux/$own" --tag "ringlog:$version" "$out" > /dev/null
  # Docker's default profile.
  jq 'del(.syscalls[] | select(.names | index("io_uring_setup")))' packages/seccomp/ringlog.json > "$work/default.json"
}
# Podman needs systemd for health checks, and by default asks for more open files than some machines allow.
run_container() { podman run --no-healthcheck --ulimit "nofile=$(ulimit -Hn)" --ulimit nproc=4096 --pull never "$@"; }
