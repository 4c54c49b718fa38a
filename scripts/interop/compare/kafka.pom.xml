<!-- What the scripts in this folder fetch: a newer version of Kafka's server. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>ringlog.peers</groupId>
    <artifactId>kafka</artifactId>
    <version>1</version>
    <relativePath>../../benchmarks/kafka.pom.xml</relativePath>
  </parent>
  <artifactId>kafka-with-rights</artifactId>
  <properties>
    <kafka.version>4.4.0</kafka.version>
  </properties>
</project>
