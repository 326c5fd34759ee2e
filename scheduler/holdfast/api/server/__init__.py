"""HTTP itself: the server, its connections, bodies, parameters and the OpenAPI document."""
