import os
from pathlib import Path

INSTALLED_APPS = ["raftoral.django", "reports"]
RAFTORAL = {"grace": 30}

DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": Path(os.environ["DATA"], "reports.sqlite"),
        "OPTIONS": {"transaction_mode": "IMMEDIATE", "timeout": 60},
    }
}
SECRET_KEY = "only for this example"
ALLOWED_HOSTS = ["127.0.0.1", "localhost"]
ROOT_URLCONF = "reports.views"
MIDDLEWARE = ["django.middleware.csrf.CsrfViewMiddleware"]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
