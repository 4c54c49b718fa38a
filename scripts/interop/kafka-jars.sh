# Fetches jar files, for the scripts that run Kafka, its tools, or Flink. It is sourced after a common.sh.

kafka_version=4.3.1

# Puts the jars of a Maven project into a folder, and checks them against lists of their sums.
fetch_jars() { # FOLDER PROJECT SUMS…
  local folder=$1 project=$2
  shift 2
  if ! cat "$@" | cmp --quiet - "$folder/.checked"; then
    need mvn "your distribution's maven"
    echo "fetching ${folder##*/}" >&2
    mvn --quiet --batch-mode --strict-checksums --file "$project" \
      org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
      -DincludeScope=runtime -DoutputDirectory="$folder" >&2
    cat "$@" | (cd "$folder" && sha256sum --quiet --strict --check) ||
      fail "the jars are not those that were pinned: remove $folder, or find out who changed them"
    cat "$@" > "$folder/.checked"
  fi
}
