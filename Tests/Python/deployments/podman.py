"""podman with Docker's API, and local images in place of those from a registry."""

import os
import pathlib
import re
import resource
import shutil

from deployments.sandbox import HOME, daemon, shell, until_success
from support import run_options
from support.reference_data import REPOSITORY

DOCKERFILE = (REPOSITORY / "Dockerfile").read_text()
BUILD_BASE, RUN_BASE = re.findall(r"^FROM (\S+)", DOCKERFILE, re.MULTILINE)
# With Docker's format, and within the limits of a host that allows few open files.
BUILD = "podman build --pull-never --network host --format docker --ulimit nofile=4096:4096 --ulimit nproc=4096:4096"
SETTINGS = """
[containers]
default_ulimits = ["nofile={files}:{files}", "nproc=4096:4096"]
default_sysctls = []
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
pull_policy = "never"
[network]
network_backend = "netavark"
"""


def configure():
    folder = pathlib.Path("/etc/containers")
    (folder / "containers.conf").write_text(SETTINGS.format(files=resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    (folder / "storage.conf").write_text('[storage]\ndriver = "overlay"\ngraphroot = "/var/lib/containers"\nrunroot = "/run/containers"\n')


def import_base(name, tree, path="/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", leaving=""):
    shell(f"tar -C {tree} {leaving} -c . | podman import -q -c 'ENV PATH={path}' - docker.io/library/{name}")


def prepare_context(folder):
    """A folder with the Dockerfile's last stage as it is. The built program replaces the build stage."""
    configure()
    # It has the packages of the last stage already, and no source for apt, because the sandbox has no network.
    import_base(RUN_BASE, run_options.value("debian"), leaving="--exclude ./etc/apt/sources.list")
    (HOME / folder).mkdir()
    shutil.copy(os.environ["RAFTORAL"], HOME / folder / "raftoral")
    last_stage = DOCKERFILE[DOCKERFILE.index(f"FROM {RUN_BASE}"):]
    (HOME / folder / "Dockerfile").write_text(f"FROM scratch AS build\nCOPY raftoral /src/.build/dist/raftoral\n{last_stage}")


def start_engine():
    daemon("podman system service --time 0 unix:///run/podman.sock")
    # podman has no BuildKit.
    os.environ |= {"DOCKER_HOST": "unix:///run/podman.sock", "DOCKER_BUILDKIT": "0"}
    # podman's DNS passes the name of a stopped container on, and needs an answer.
    (HOME / "Corefile").write_text(".:53 {\nbind 127.0.0.1\ntemplate ANY ANY {\nrcode NXDOMAIN\n}\n}\n")
    daemon("coredns")
    until_success("curl -fsS --unix-socket /run/podman.sock http://localhost/_ping")


class Project:
    """A compose file, run by Docker's compose."""

    def __init__(self, name, text):
        self.name = name
        prepare_context(name)
        (HOME / name / "docker-compose.yml").write_text(text)
        start_engine()

    def __call__(self, command):
        return shell(f"cd {self.name}; docker-compose {command}")

    def up(self, flags=""):
        self(f"up --detach {flags}")
        # Otherwise the bridge changes its hardware address when a container leaves, and DNS is silent for 30 s.
        bridge = shell(f"podman network inspect -f '{{{{.NetworkInterface}}}}' {self.name}_default")
        shell(f"ip link set {bridge} address $(cat /sys/class/net/{bridge}/address)")

    def inspect(self, service, template):
        return shell(f"podman inspect -f '{template}' {self.name}-{service}-1")

    def address(self, service):
        return self.inspect(service, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}")

    def print_logs(self):
        print(self("logs --tail 30"))
