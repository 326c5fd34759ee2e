"""What `dcos holdfast` needs of DC/OS."""
