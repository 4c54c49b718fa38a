# Functions for the scripts of all peers. This file is sourced, not run.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
cache=${PEERS_CACHE:-${CARGO_TARGET_DIR:-$root/target}/peers}

fail() { echo "error: $*" >&2; exit 1; }
need() { command -v "$1" >/dev/null || fail "no $1: install $2"; }

# Reads `start|stop FOLDER [--port N] [--cpu N] [--class CLASS] [--nodes N] [--wait WAIT]` into $action, $folder, $port,
# $cpu, $class, $nodes and $wait.
read_arguments() {
  action=${1:-} folder=${2:-} cpu=0 class=memory nodes=1 wait=default
  [[ $action =~ ^(start|stop)$ && -n $folder && $folder != -* ]] || { usage >&2; exit 2; }
  shift 2
  while [ $# -gt 0 ]; do
    [ $# -ge 2 ] || { echo "error: $1 needs a value" >&2; exit 2; }
    case $1 in
      --port) port=$2 ;;
      --cpu) cpu=$2 ;;
      --class) class=$2 ;;
      --nodes) nodes=$2 ;;
      --wait) wait=$2 ;;
      *) echo "error: unknown option $1" >&2; usage >&2; exit 2 ;;
    esac
    shift 2
  done
  [[ $port =~ ^[0-9]+$ ]] || { echo "error: --port $port: a number is needed" >&2; exit 2; }
  [[ $nodes =~ ^[1-9]$ ]] || { echo "error: --nodes $nodes: a number from 1 to 9 is needed" >&2; exit 2; }
  [[ $class =~ ^(memory|flushed)$ ]] || { echo "error: --class $class: memory or flushed" >&2; exit 2; }
  [[ $wait =~ ^(default|poll)$ ]] || { echo "error: --wait $wait: default or poll" >&2; exit 2; }
}

answers() { (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; }

# A peer is always measured with a new data folder, on a port that is not in use.
make_folder() {
  [ ! -e "$folder" ] || [ -z "$(ls -A "$folder")" ] || fail "$folder is not empty: a peer starts on a fresh folder"
  ! answers || fail "port $port is taken: give another by --port"
  mkdir -p "$folder"
  folder=$(cd "$folder" && pwd)
}

# Runs a command in the background, on the one CPU, and returns when it listens on $port.
start_pinned() {
  need taskset "your distribution's util-linux"
  setsid taskset -c "$cpu" "$@" >"$folder/log" 2>&1 </dev/null &
  local pid=$!
  echo "$pid" >"$folder/pid"
  for _ in $(seq 600); do
    if answers; then
      echo "127.0.0.1:$port"
      return
    fi
    kill -0 "$pid" 2>/dev/null || { tail -20 "$folder/log" >&2; fail "it ended before it listened; see $folder/log"; }
    sleep 0.1
  done
  kill "$pid"
  fail "nothing listens on port $port after 60 seconds; see $folder/log"
}

# Stops the peer that was started with $folder, by its process id.
stop_by_pid() {
  [ -s "$folder/pid" ] || fail "no $folder/pid: nothing was started there"
  local pid
  pid=$(cat "$folder/pid")
  if kill "$pid" 2>/dev/null; then
    for _ in $(seq 200); do
      kill -0 "$pid" 2>/dev/null || break
      sleep 0.1
    done
    kill -9 "$pid" 2>/dev/null || true
  fi
  rm "$folder/pid"
}
