"""Caluma's own settings, with connections that outlast a request."""

from caluma.settings.django import *  # noqa: F403
from caluma.settings.django import DATABASES

DATABASES["default"]["CONN_MAX_AGE"] = 60
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
