"""The client in servers that fork their workers after the import of the application."""

import os
import signal
import socket
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

import roundelay
from processes import ROOT, require, wait_until

pytestmark = pytest.mark.usefixtures("other")

#: Each server replaces its workers several times during these requests.
REQUESTS = 10

#: The parent uses the client just before it forks, and each worker uses it, too.
COMMON = """
import os, roundelay
topic = os.environ["TOPIC"]

def use():
    roundelay.set(topic, "value")
    try:
        with roundelay.lock(topic), roundelay.subscribe(topic) as rumors:
            return next(rumors).text
    except RuntimeError as error:
        return f"{roundelay.get(topic).text}, but {error}"

use()
"""

WSGI = """
def application(_environment, start):
    start("200 OK", [])
    return [use().encode()]
"""

CELERY = """
from celery import Celery
from celery.signals import worker_ready

app = Celery(broker="memory://")
app.conf.broker_transport_options = {"polling_interval": 0.05}

@app.task
def work():
    roundelay.publish(f"{topic}/results", use())

@worker_ready.connect
def start(**_):
    for _ in range(int(os.environ["REQUESTS"])):
        work.delay()
"""


@contextmanager
def server(home: Path, topic: str, application: str, *command: str) -> Iterator[subprocess.Popen[bytes]]:
    (home / "app.py").write_text(COMMON + application)
    path = os.pathsep.join(map(str, [home, ROOT / "python/src", sysconfig.get_path("purelib")]))
    env = os.environ | {"PYTHONPATH": path, "TOPIC": topic, "REQUESTS": str(REQUESTS), "HOME": str(home)}

    with subprocess.Popen(command, cwd=home, env=env, start_new_session=True) as parent:
        try:
            yield parent
        finally:
            with suppress(ProcessLookupError):
                os.killpg(parent.pid, signal.SIGKILL)


def answers(home: Path, topic: str, *command: str) -> list[str]:
    """Returns the answers of a web server that listens on the socket `web`."""

    def ask() -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(60)
            wait_until(lambda: parent.poll() is not None or connection.connect_ex(str(home / "web")) == 0)
            connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return connection.makefile().read().partition("\n\n")[2]

    with server(home, topic, WSGI, *command) as parent:
        return [ask() for _ in range(REQUESTS)]


def uwsgi(*flags: str) -> list[str]:
    require("uwsgi_python3")
    workers = ["--master", "--processes=2", "--max-requests=2", "--min-worker-lifetime=0"]
    return ["uwsgi_python3", *workers, "--http-socket=web", "--module=app", *flags]


@pytest.fixture
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory whose path is short enough for a socket."""
    return tmp_path_factory.mktemp("web")


@pytest.mark.parametrize("workers", ["sync", "gthread"])
def test_gunicorn_preloads_an_application(workers: str, home: Path, topic: str) -> None:
    flags = ["--preload", "--workers=2", f"--worker-class={workers}", "--max-requests=2", "--bind=unix:web"]
    assert answers(home, topic, sys.executable, "-m", "gunicorn", *flags, "app") == ["value"] * REQUESTS


def test_uwsgi_with_threads_has_locks_and_streams(home: Path, topic: str) -> None:
    assert answers(home, topic, *uwsgi("--enable-threads")) == ["value"] * REQUESTS


def test_uwsgi_without_threads_makes_calls_and_is_refused_a_lock(home: Path, topic: str) -> None:
    (answer,) = set(answers(home, topic, *uwsgi()))
    assert answer.startswith("value, but ")
    assert "--enable-threads" in answer


def test_celery_forks_its_workers(home: Path, topic: str) -> None:
    flags = ["--app=app", "worker", "--concurrency=2", "--max-tasks-per-child=2"]
    with (
        roundelay.subscribe(f"{topic}/results") as results,
        server(home, topic, CELERY, sys.executable, "-m", "celery", *flags),
    ):
        assert [results.get(timeout=120).text for _ in range(REQUESTS)] == ["value"] * REQUESTS
