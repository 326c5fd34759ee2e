"""Makes the agent pull an image that needs a login, or whose manifest Mesos cannot read."""
