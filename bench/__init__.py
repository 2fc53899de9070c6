"""Measures the tables of docs/performance.md. `make bench` builds the programs and runs this package."""
