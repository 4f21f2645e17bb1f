<!-- The libraries of Steps.java. .ci/etcd-clients sets jetcd.version and downloads them. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvd</groupId>
  <artifactId>tests</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>${jetcd.version}</version>
    </dependency>
  </dependencies>
</project>
