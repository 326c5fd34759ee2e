"""Makes a playground as strict as a stock DC/OS 2.2: `holdfast playground up --like dcos`."""
