<?xml version="1.0" encoding="UTF-8"?>
<!-- What the Java SDKs of Alibaba Cloud are built on. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>causeway.tests</groupId>
  <artifactId>tea-openapi-0.3.20</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>com.aliyun</groupId>
      <artifactId>tea-openapi</artifactId>
      <version>0.3.20</version>
    </dependency>
  </dependencies>
</project>
