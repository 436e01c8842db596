"""With --preload, the client has a connection when gunicorn forks."""

import importlib

from django.core.wsgi import get_wsgi_application

application = get_wsgi_application()
assert not importlib.import_module("views").exists("nothing")
