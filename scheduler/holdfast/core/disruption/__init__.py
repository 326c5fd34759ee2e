"""Planned maintenance: inverse offers, closed hosts, the disruption budget and its checks."""
