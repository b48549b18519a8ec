<?xml version="1.0" encoding="UTF-8"?>
<!-- MirrorMaker 2 of Apache Kafka 4.1.1. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway.tests</groupId>
  <artifactId>mirror-maker-4.1.1</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-mirror</artifactId>
      <version>4.1.1</version>
    </dependency>
  </dependencies>
</project>
