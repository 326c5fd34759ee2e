"""The key `settings` of svc.yml: variables with a type, a default and a description.

`section` reads the key, `model` checks a value, and `values` gives the values to Mustache.
`present` has the settings of a running service.
"""
