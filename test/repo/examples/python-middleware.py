"""Serves each example of docs/how-to/python-middleware.md on a Unix socket, where requests have no address."""

import os
import socket
import subprocess
import sys
import tempfile

import httpx
import pytest


@pytest.mark.parametrize(
    "command",
    [
        "uvicorn manual_0:app --fd {}",
        "gunicorn manual_1:application --preload --bind fd://{}",
        "gunicorn manual_2:app --preload --bind fd://{}",
    ],
)
def test_example(raftally_session_node, command):
    node = raftally_session_node
    for policy, limit in {"api": 100, "logins": 5}.items():
        node.client.put_policy(policy, max=limit, window="1h", subjects="ip")
    node.advance("2h")
    with tempfile.TemporaryDirectory() as directory:
        with open("manual_settings.py", "w") as settings:
            settings.write("ROOT_URLCONF = 'manual_1'")
        with socket.create_server(f"{directory}/socket", family=socket.AF_UNIX) as listener:
            server = subprocess.Popen(
                [sys.executable, "-m", *command.format(listener.fileno()).split()],
                env={**os.environ, "RAFTALLY_URL": node.url, "DJANGO_SETTINGS_MODULE": "manual_settings"},
                pass_fds=[listener.fileno()],
            )
        try:
            with httpx.Client(transport=httpx.HTTPTransport(uds=f"{directory}/socket"), timeout=60) as http:
                assert [http.post("http://localhost/login").status_code for _ in range(6)] == [200] * 5 + [429]
        finally:
            server.terminate()
            server.wait()
    assert node.client.limit("api", "-")["used"] == 7
