"""The checks of `make console`."""
