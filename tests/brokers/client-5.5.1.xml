<?xml version="1.0" encoding="UTF-8"?>
<!-- The Java client that the programs in tests/java use, with its LZ4 and ZSTD libraries. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway.tests</groupId>
  <artifactId>client-5.5.1</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client</artifactId>
      <version>5.5.1</version>
    </dependency>
  </dependencies>
</project>
