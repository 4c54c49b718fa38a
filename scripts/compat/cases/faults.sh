# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# The formats that a broker writes only after a fault.
files=("folders/$name-"{full,side-file-cluster}".*")
# The disk that becomes full is mounted in a namespace of the script.
[ -n "${IN_NAMESPACE:-}" ] || IN_NAMESPACE=1 exec unshare --map-root-user --mount scripts/compat/make "$@"

append() { # TOPIC PARTITION FIRST END ZEROS [WORD]
  produce "${@:1:4}" "${6:-$1}" "$5" --batch-bytes 64k --partition "$2" --expect-offset "$3"
}

# A broker with records in segments and in its journals, which has started on a full disk.
make_full() {
  mkdir "$work/full"
  mount -t tmpfs -o size=400m tmpfs "$work/full"
  start_single full --cores 2
  create orders 2
  append orders 0 0 10 0
  append orders 1 0 10 0
  stop TERM full
  start_single full --cores 2
  append orders 0 10 50 50000
  append orders 1 10 50 50000
  append orders 0 50 60 0
  stop KILL full
  cat /dev/zero > "$work/full/ballast" 2> /dev/null || true
  start_single full --cores 2
  stop KILL full
  grep -qa resumed_by "$work/full/metadata"
  rm "$work/full/ballast"
  pack full "$work/full"
  umount "$work/full"
}

# A cluster that has stopped in order, then has lost records in an election, and then was killed. It has a side file,
# `stopped` and `watermarks`.
make_side_file() {
  local node
  start_cluster
  create orders 2
  create elected 1 --replicas 2 --set min.insync.replicas=1
  "$ringlog" cluster reassign elected --to 1,2
  append elected 0 0 5 0
  for node in 1 2 3; do stop TERM "$node"; done
  start_cluster
  # Only node 3 keeps its address from here on.
  RINGLOG_BROKER=$(address 3)
  stop TERM 2
  # The election loses these records, so they are no facts.
  mv "$work/facts" "$work/kept"
  append elected 0 5 8 0 lost
  mv "$work/kept" "$work/facts"
  stop KILL 1
  start_node 2
  await is_ready 2
  await "$ringlog" cluster elect elected --partition 0 --accept-loss
  append elected 0 5 10 0
  start_node 1
  await compgen -G "$work/1/side-files/*.side"
  await "$ringlog" cluster status
  append orders 0 0 10 0
  append orders 1 0 10 0
  # The followers learn the high watermarks, and store them.
  sleep 2
  stop KILL 1 2 3
  pack_cluster side-file-cluster
}

make_data() {
  make_full
  make_side_file
}
