# Fetches, builds and runs the clients in scripts/interop/clients/exchange.d. This file is sourced, not run.

source scripts/interop/kafka-jars.sh
programs=scripts/interop/clients/exchange.d
jars=$target/interop/kafka-tools-$kafka_version
clients=$target/interop/exchange

# The exit code tells callers that no test has failed.
not_fetched() { echo "error: the clients for Python cannot be fetched" >&2; exit 77; }

prepare() { # CLIENT
  mkdir -p "$clients"
  case $1 in
    java)
      need javac "a JDK, version 17 or newer"
      fetch_jars "$jars" scripts/interop/kafka-tools.pom.xml scripts/{benchmarks/kafka,interop/kafka-tools}.sha256
      javac -cp "$jars/*" -d "$clients/java" "$programs/Java.java" ;;
    java-*)
      need javac "a JDK, version 17 or newer"
      need mvn "your distribution's maven"
      if [ ! -d "$clients/$1" ]; then
        mvn --quiet --batch-mode --strict-checksums --file "$programs/old-java.pom.xml" \
          "-Dkafka.version=${1#java-}" "-DoutputDirectory=$clients/$1.new" \
          org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies >&2
        # The versions that run by default are pinned.
        [ ! -f "$programs/$1.sha256" ] ||
          (cd "$clients/$1.new" && sha256sum --quiet --strict --check) < "$programs/$1.sha256" ||
          fail "the jars of $1 are not those that were pinned"
        mv "$clients/$1.new" "$clients/$1"
      fi
      javac -cp "$clients/$1/*" -d "$clients/$1" "$programs/Java.java" ;;
    kafkajs)
      need npm "Node 20 or newer"
      cmp -s "$programs/package-lock.json" "$clients/package-lock.json" && return
      cp "$programs"/package*.json "$clients"
      npm ci --silent --prefix "$clients" ;;
    kafka-python | aiokafka | librdkafka)
      need python3 "Python 3.10 or newer"
      cmp -s "$programs/requirements.txt" "$clients/requirements.txt" && return
      python3 -m venv --clear "$clients/python" || not_fetched
      "$clients/python/bin/pip" install --quiet --requirement "$programs/requirements.txt" || not_fetched
      cp "$programs/requirements.txt" "$clients" ;;
    sarama-1.42)
      need go "Go 1.26 or newer"
      (cd "$programs/go" && go build -modfile=old.mod -o "$clients/go-old" .) ;;
    sarama-1.27)
      need go "Go 1.26 or newer"
      (cd "$programs/go" && go build -modfile=older.mod -o "$clients/go-older" .) ;;
    *)
      need go "Go 1.26 or newer"
      (cd "$programs/go" && go build -o "$clients/go" .) ;;
  esac
}

run() { # CLIENT write|read ADDRESS ARGUMENTS…
  case $1 in
    java) timeout 1800 java -Xmx256m -cp "$clients/java:$jars/*" Java "$@" ;;
    java-*) timeout 1800 java -Xmx256m -cp "$clients/$1:$clients/$1/*" Java "$@" ;;
    kafkajs) NODE_PATH=$clients/node_modules timeout 1800 node "$programs/kafkajs.js" "${@:2}" ;;
    kafka-python | aiokafka | librdkafka)
      timeout 1800 "$clients/python/bin/python" "$programs/$1.py" "${@:2}" ;;
    sarama-1.42) timeout 1800 "$clients/go-old" "$@" ;;
    sarama-1.27) timeout 1800 "$clients/go-older" "$@" ;;
    *) timeout 1800 "$clients/go" "$@" ;;
  esac
}
