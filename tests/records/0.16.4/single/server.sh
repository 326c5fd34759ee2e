[ -s data/value ] || echo "written by $MESOS_TASK_ID" >data/value
echo "$MESOS_TASK_ID" >>data/starts
echo "$PASSWORD" >data/secret
cp server.ca data/authority
cp server.crt data/certificate
touch ready
exec sleep 100000
