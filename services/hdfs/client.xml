<?xml version="1.0"?>
<!-- For clients of Hadoop: save it as hdfs-site.xml in the folder HADOOP_CONF_DIR. -->
<configuration>
  <property><name>dfs.nameservices</name><value>{{FRAMEWORK_NAME}}</value></property>
  <property><name>dfs.ha.namenodes.{{FRAMEWORK_NAME}}</name><value>name-0,name-1</value></property>
  <property><name>dfs.namenode.rpc-address.{{FRAMEWORK_NAME}}.name-0</name><value>{{NAME_0_IP}}:{{NAME_0_PORT_RPC}}</value></property>
  <property><name>dfs.namenode.rpc-address.{{FRAMEWORK_NAME}}.name-1</name><value>{{NAME_1_IP}}:{{NAME_1_PORT_RPC}}</value></property>
  <property><name>dfs.client.failover.proxy.provider.{{FRAMEWORK_NAME}}</name><value>org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider</value></property>
  <property><name>dfs.client.block.write.replace-datanode-on-failure.best-effort</name><value>true</value></property>
</configuration>
