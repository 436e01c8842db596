"""The site of test_django.py."""

import json
import os

DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", **json.loads(os.environ["DATABASE"])}}
INSTALLED_APPS = ["raftoral.django"]
RAFTORAL = {"timeout": 120, "grace": 0}
ROOT_URLCONF, ALLOWED_HOSTS, SECRET_KEY, DEBUG = "views", ["127.0.0.1"], "test", True
