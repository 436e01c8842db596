"""Without this, the label of the Django app would be "django"."""

from django.apps import AppConfig


class _Config(AppConfig):
    name = "raftoral.django"
    label = "raftoral"
