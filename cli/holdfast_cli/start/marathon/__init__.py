"""Translates apps, groups and pods of Marathon into a svc.yml, for `holdfast import`."""
