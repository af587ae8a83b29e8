"""Serves each example of docs/how-to/python-middleware.md on a Unix socket, where requests have no address."""

import os
import re
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import flask
import httpx
import pytest

ORIGIN = {"Origin": "https://example.com"}
# The rest of a Django project. The manual's blocks are added to the files that they name.
PROJECT = """
# settings.py
SECRET_KEY, ROOT_URLCONF, ALLOWED_HOSTS = "test", "urls", ["*"]
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "rest_framework.authtoken"]
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "users.db"}}
# urls.py
import views
from django.urls import path
urlpatterns = [path("login", views.log_in), path("profile", views.Profile.as_view())]
# project.py
from django.core.asgi import get_asgi_application
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
wsgi, asgi = get_wsgi_application(), get_asgi_application()
if __name__ == "__main__":
    from django.contrib.auth.models import User
    from rest_framework.authtoken.models import Token
    call_command("migrate")
    for name in ("ann", "bob"):
        Token.objects.create(key=name, user=User.objects.create(username=name))
"""
ENV = {**os.environ, "DJANGO_SETTINGS_MODULE": "settings"}


@pytest.fixture(scope="module", autouse=True)
def create_project():
    text = PROJECT + "\n".join(Path(f"manual_{index}.py").read_text() for index in (1, 2))
    parts = re.split(r"^# (\w+\.py)$", text, flags=re.MULTILINE)
    for name, code in zip(parts[1::2], parts[2::2]):
        with open(name, "a") as file:
            file.write(code)
    subprocess.run([sys.executable, "project.py"], env=ENV, check=True)


def check_logins(http, node):
    assert [http.post("/login").status_code for _ in range(6)] == [200] * 5 + [429]
    assert node.client.limit("site", "-")["used"] == 7


def check_tokens(http):
    def get(token):
        return http.get("/profile", headers={"Authorization": f"Token {token}"})

    assert [get("ann").status_code for _ in range(6)] == [200] * 5 + [429]
    assert (get("bob").json(), get("eve").status_code) == ({"name": "bob"}, 401)


def check_static_files(http, node):
    Path("static").mkdir()
    Path("static/site.css").write_text("body {}")
    used = node.client.limit("site", "-")["used"]
    assert [http.get(path).status_code for path in ("/static/site.css", "/missing")] == [200, 404]
    # Only the 404 and this check count.
    assert node.client.limit("site", "-")["used"] == used + 2


def check_cors(http, node):
    node.client.put_policy("site", max=1, window="1h", subjects="ip")
    node.advance("2h")
    for status in (200, 429, 429):
        preflight = http.options("/login", headers={**ORIGIN, "Access-Control-Request-Method": "POST"})
        assert preflight.is_success and "Welcome" not in preflight.text
        response = http.post("/login", headers=ORIGIN)
        assert response.status_code == status
        for each in (preflight, response):
            assert each.headers["Access-Control-Allow-Origin"] == ORIGIN["Origin"]
        assert response.headers["Access-Control-Expose-Headers"] == "Retry-After"
    assert "Welcome" not in http.options("/login", headers=ORIGIN).text


@pytest.mark.parametrize(
    "command",
    [
        "uvicorn manual_0:app --fd {}",
        "gunicorn project:wsgi --preload --bind fd://{}",
        "uvicorn project:asgi --lifespan off --fd {}",
        "gunicorn manual_3:app --preload --bind fd://{}",
    ],
)
def test_example(raftally_session_node, command):
    node = raftally_session_node
    for policy, limit in {"site": 100, "logins": 5}.items():
        node.client.put_policy(policy, max=limit, window="1h", subjects="ip")
    node.client.put_policy("users", max=5, window="1h")
    node.advance("2h")
    with tempfile.TemporaryDirectory() as directory:
        with socket.create_server(f"{directory}/socket", family=socket.AF_UNIX) as listener:
            server = subprocess.Popen(
                [sys.executable, "-m", *command.format(listener.fileno()).split()],
                env={**ENV, "RAFTALLY_URL": node.url},
                pass_fds=[listener.fileno()],
            )
        try:
            transport = httpx.HTTPTransport(uds=f"{directory}/socket")
            with httpx.Client(transport=transport, base_url="http://localhost", timeout=60) as http:
                check_logins(http, node)
                if "project" in command:
                    check_tokens(http)
                if "manual_3" in command:
                    check_static_files(http, node)
                check_cors(http, node)
        finally:
            server.terminate()
            server.wait()


def test_budgets(raftally_session_node, monkeypatch):
    node = raftally_session_node
    node.client.put_policy("site", max=100, window="1h", subjects="ip")
    node.client.put_policy("api-calls", max=100, per="month", labels=["key"])
    node.client.put_budget("api-calls", "acme", "key=k1", max=1)
    node.advance("2h")
    monkeypatch.setenv("RAFTALLY_URL", node.url)
    example = {"__name__": "budgets"}
    exec("\n".join(Path(f"manual_{index}.py").read_text() for index in (3, 4)), example)

    @example["app"].before_request
    def authenticate():
        flask.g.customer = "acme"
        flask.g.key_id = flask.request.args.get("key")

    http = example["app"].test_client()
    statuses = [http.get(f"/search?{query}").status_code for query in ("key=k1", "key=k1", "key=k2", "")]
    assert statuses == [200, 429, 200, 200]
