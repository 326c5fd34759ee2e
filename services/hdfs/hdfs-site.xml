<?xml version="1.0"?>
<!-- Rendered with the task's variables. launch.py replaces ${...}, and adds what depends on the node,
and PROPERTIES. All names such as name-0 are in the file `hosts` of the sandbox. -->
<configuration>
  <property><name>fs.defaultFS</name><value>hdfs://{{FRAMEWORK_NAME}}</value></property>
  <property><name>hadoop.tmp.dir</name><value>${user.dir}/tmp</value></property>

  <!-- Two name nodes. A controller beside each of them chooses the active one. -->
  <property><name>dfs.nameservices</name><value>{{FRAMEWORK_NAME}}</value></property>
  <property><name>dfs.ha.namenodes.{{FRAMEWORK_NAME}}</name><value>name-0,name-1</value></property>
  <property><name>dfs.namenode.rpc-address.{{FRAMEWORK_NAME}}.name-0</name><value>name-0:{{NAME_PORT}}</value></property>
  <property><name>dfs.namenode.rpc-address.{{FRAMEWORK_NAME}}.name-1</name><value>name-1:{{NAME_PORT}}</value></property>
  <property><name>dfs.namenode.http-address.{{FRAMEWORK_NAME}}.name-0</name><value>name-0:{{NAME_HTTP_PORT}}</value></property>
  <property><name>dfs.namenode.http-address.{{FRAMEWORK_NAME}}.name-1</name><value>name-1:{{NAME_HTTP_PORT}}</value></property>
  <property><name>dfs.namenode.name.dir</name><value>${name.dir}</value></property>
  <property><name>dfs.client.failover.proxy.provider.{{FRAMEWORK_NAME}}</name><value>org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider</value></property>
  <property><name>dfs.ha.automatic-failover.enabled</name><value>true</value></property>
  <property><name>dfs.ha.zkfc.port</name><value>{{FAILOVER_PORT}}</value></property>
  <!-- The journal nodes refuse the edits of a former active name node, so it need not be killed. -->
  <property><name>dfs.ha.fencing.methods</name><value>shell(/bin/true)</value></property>

  <!-- An edit is acknowledged when two of three journal nodes have it. -->
  <property><name>dfs.namenode.shared.edits.dir</name><value>qjournal://journal-0:{{JOURNAL_PORT}};journal-1:{{JOURNAL_PORT}};journal-2:{{JOURNAL_PORT}}/{{FRAMEWORK_NAME}}</value></property>
  <property><name>dfs.journalnode.edits.dir</name><value>${user.dir}/data/journal</value></property>
  <property><name>dfs.journalnode.rpc-address</name><value>{{MESOS_CONTAINER_IP}}:{{JOURNAL_PORT}}</value></property>
  <property><name>dfs.journalnode.http-address</name><value>{{MESOS_CONTAINER_IP}}:{{JOURNAL_HTTP_PORT}}</value></property>
  <!-- A journal node that was restarted gets edits again from the next segment on. -->
  <property><name>dfs.ha.log-roll.period</name><value>30</value></property>
  <property><name>dfs.ha.tail-edits.period</name><value>10</value></property>

  <!-- A file is acknowledged when two data nodes have each of its blocks. -->
  <property><name>dfs.replication</name><value>3</value></property>
  <property><name>dfs.namenode.replication.min</name><value>2</value></property>
  <property><name>dfs.client.block.write.replace-datanode-on-failure.best-effort</name><value>true</value></property>
  <property><name>dfs.namenode.avoid.read.stale.datanode</name><value>true</value></property>
  <property><name>dfs.namenode.avoid.write.stale.datanode</name><value>true</value></property>
  <!-- After a failover broken copies are replaced only when each data node has reported all its blocks. -->
  <property><name>dfs.blockreport.intervalMsec</name><value>600000</value></property>
  <property><name>dfs.datanode.data.dir</name><value>${user.dir}/data/blocks</value></property>
  <!-- HDFS knows the disk, and not the volume. So it leaves 1 GB of the disk to the agent. -->
  <property><name>dfs.datanode.du.reserved</name><value>1073741824</value></property>
  <property><name>dfs.datanode.address</name><value>${data.address}</value></property>
  <property><name>dfs.datanode.http.address</name><value>{{MESOS_CONTAINER_IP}}:{{DATA_HTTP_PORT}}</value></property>
  <property><name>dfs.datanode.ipc.address</name><value>{{MESOS_CONTAINER_IP}}:{{DATA_IPC_PORT}}</value></property>
  <!-- For HTTP and reports. Blocks do not go by it: a name node keeps giving out the former one (HDFS-17877). -->
  <property><name>dfs.datanode.hostname</name><value>{{MESOS_CONTAINER_IP}}</value></property>
  <property><name>dfs.namenode.datanode.registration.ip-hostname-check</name><value>false</value></property>

  <!-- A restore sets ACLs by WebHDFS, which otherwise refuses names such as ann@example.org. -->
  <property><name>dfs.webhdfs.acl.provider.permission.pattern</name><value>.*</value></property>

  <!-- Hadoop 3.3 and later: all metrics for Prometheus at /prom. -->
  <property><name>hadoop.prometheus.endpoint.enabled</name><value>true</value></property>
</configuration>
