# shellcheck shell=bash disable=SC2034,SC2154 # the variables are shared with scripts/compat/make
# A cluster with the settings that need the feature levels 4 and 5.
files=("folders/$name-settings-cluster.*")

make_data() {
  start_cluster 5
  # The simulation has no schema registry, so the settings must be off.
  create_orders --set confluent.key.schema.validation=false --set confluent.value.schema.validation=false
  "$ringlog" cluster set move.rate=1GiB move.rate.2=2GiB
  stop KILL 1 2 3
  pack_cluster settings-cluster
}
