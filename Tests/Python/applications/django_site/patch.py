"""Gunicorn's configuration for gevent with --preload."""

from gevent import monkey

monkey.patch_all()
