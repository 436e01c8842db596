"""A stand-in for the kubelet. A pod is a process with its own network namespace, and a root folder with the pod's volumes.

Commands, variables, the user and the probes are those of the pod's specification. Probes are counted, not timed.
"""

import collections
import concurrent.futures
import ctypes
import http.client
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile

from support.namespaces import Machines
from support.nodes import PATIENCE, Program


class Kubelet:
    def __init__(self, program, directory):
        self.program, self.directory, self.pods = program, directory, {}
        libraries = re.findall(r"=> (/\S+)/", subprocess.check_output(["ldd", program], text=True))
        self.image = [path for path in ("/usr", "/bin", "/lib", "/lib64") if os.path.exists(path)]
        self.image += sorted({path for path in libraries if not path.startswith(("/usr/", "/lib/"))})
        # So few that a new pod soon gets the former address of another.
        self.free = collections.deque(f"slot{number}" for number in range(6))
        self.machines = Machines(self.free)
        self._hub = concurrent.futures.ThreadPoolExecutor(1, initializer=self._enter_hub)
        self.publish({})

    def _enter_hub(self):
        with open(f"/run/netns/{self.machines.prefix}hub") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0

    def request(self, address, path, *, tls=None, host=None, timeout=PATIENCE, **options):
        """The status and the text of an answer, asked from the namespace of the bridge."""
        connection = http.client.HTTPConnection(host or address[0], address[1])
        try:
            connection.sock = self._hub.submit(socket.create_connection, address, timeout).result()
            if tls:
                connection.sock = tls.wrap_socket(connection.sock, server_hostname=connection.host)
            connection.request("GET", path, **options)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return None, str(error)
        finally:
            connection.close()

    def folder(self, *names):
        path = self.directory.joinpath(*names)
        path.mkdir(parents=True, exist_ok=True)
        path.chmod(0o755)
        return path

    def publish(self, addresses):
        """Sets the names that pods can resolve."""
        new = self.folder("names") / "new"
        names = {"localhost": "127.0.0.1", **addresses}
        # DNS also answers for absolute names, which end in a dot.
        new.write_text("".join(f"{address} {name} {name}.\n" for name, address in names.items()))
        new.chmod(0o644)
        new.replace(new.with_name("hosts"))

    def put_secret(self, name, texts):
        """As in Kubernetes, the files are links through one further link, which an update replaces."""
        folder = self.folder("secrets", name)
        version = pathlib.Path(tempfile.mkdtemp(prefix="..", dir=folder))
        version.chmod(0o755)
        for key, text in texts.items():
            (version / key).write_text(text)
            if (folder / key).exists():
                shutil.copymode(folder / key, version / key)
                os.chown(version / key, 0, (folder / key).stat().st_gid)
            else:
                (folder / key).symlink_to(f"..data/{key}")
        (folder / "..new").symlink_to(version.name)
        (folder / "..new").replace(folder / "..data")

    def create(self, name, spec):
        self.pods[name] = Pod(self, name, spec, self.free.popleft())
        return self.pods[name]

    def delete(self, name):
        pod = self.pods.pop(name)
        pod.kill()
        self.free.append(pod.slot)

    def close(self):
        for name in list(self.pods):
            self.delete(name)
        self._hub.shutdown()
        self.machines.close()


class Pod:
    def __init__(self, kubelet, name, spec, slot):
        self.kubelet, self.name, self.spec, self.slot = kubelet, name, spec, slot
        [self.container] = spec["containers"]
        self.address, self.running, self.kill_count = kubelet.machines.addresses[slot], None, 0
        self.volumes = {volume["name"]: self._volume(volume) for volume in spec.get("volumes", [])}

    def _volume(self, volume):
        group = self.spec["securityContext"]["fsGroup"]
        if secret := volume.get("secret"):
            folder = self.kubelet.directory / "secrets" / secret["secretName"]
            modes = dict.fromkeys((folder / "..data").iterdir(), secret["defaultMode"])
        elif claim := volume.get("persistentVolumeClaim"):
            folder = self.kubelet.directory / "claims" / claim["claimName"]
            folder.mkdir(parents=True, exist_ok=True)
            modes = {folder: 0o2775}
        else:
            assert "emptyDir" in volume
            folder = pathlib.Path(tempfile.mkdtemp(dir=self.kubelet.directory))
            modes = {folder: 0o2775}
        for path, mode in modes.items():
            os.chown(path, 0, group)
            path.chmod(mode)
        return folder

    def _command(self, container, words=None):
        variables = {"PATH": "/program:/usr/bin:/bin", "HOME": "/data"}
        for source in container.get("envFrom", []):
            files = (self.kubelet.directory / "secrets" / source["secretRef"]["name"] / "..data").iterdir()
            variables |= {file.name: file.read_text() for file in files}
        for variable in container.get("env", []):
            fields = {"metadata.name": self.name}
            variables[variable["name"]] = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        words = words or [
            re.sub(r"\$(\$)|\$\((\w+)\)", lambda match: match[1] or variables.get(match[2], match[0]), word)
            for word in [*container.get("command", ["raftoral"]), *container.get("args", [])]
        ]
        mounts = [(path, path, "bind,ro") for path in self.kubelet.image]
        mounts += [("/proc", "/proc", "rbind"), ("/dev", "/dev", "rbind"), (self.kubelet.folder("names"), "/names", "bind")]
        mounts += [(self.volumes[mount["name"]], mount["mountPath"], "bind") for mount in container.get("volumeMounts", [])]
        user = "{runAsUser}:{runAsGroup}".format(**self.spec["securityContext"])
        # The pod's user can write to nothing in this root but its volumes.
        script = f"""
            umask 022; mount -t tmpfs -o mode=755 root "$0"; cd "$0"
            mkdir -p etc program {shlex.join(f".{target}" for _, target, _ in mounts)}
            {"; ".join(shlex.join(["mount", "-o", kind, str(source), f".{target}"]) for source, target, kind in mounts)}
            : >program/raftoral; mount --bind {shlex.quote(str(self.kubelet.program))} program/raftoral
            ln -s /names/hosts etc; cp /etc/ld.so.cache etc; echo 'hosts: files' >etc/nsswitch.conf
            exec chroot --userspec={user} . env -i "$@"
        """
        assignments = [f"{name}={value}" for name, value in variables.items()]
        return self.kubelet.machines.command(
            self.slot, "unshare", "--mount", "sh", "-ec", script, self.kubelet.folder("root"), *assignments, *words)

    def run(self, *words, container=None):
        """As `kubectl exec`. Without words it runs the container's own command to its end."""
        command = self._command(container or self.container, words)
        return subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)

    def output(self, *words, container=None):
        done = self.run(*words, container=container)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def start(self):
        for container in self.spec.get("initContainers", []):
            self.output(container=container)
        self.running = Program(self._command(self.container), self.kubelet.directory)
        self.has_started, self.is_ready, self.is_frozen = "startupProbe" not in self.container, False, False
        self.failures = collections.Counter()

    def freeze(self, is_frozen=True):
        self.is_frozen = is_frozen
        self.running.send(signal.SIGSTOP if is_frozen else signal.SIGCONT)

    def terminate(self):
        self.output(*self.container["lifecycle"]["preStop"]["exec"]["command"])
        self.running.send(signal.SIGTERM)
        assert self.running.wait() == 0

    def kill(self):
        if self.running:
            self.running.end()
            print(f"── {self.name} at {self.address}\n{self.running.out.text[-1500:]}{self.running.err.text[-3000:]}")

    def port(self, name):
        return self.address, next(port["containerPort"] for port in self.container["ports"] if port["name"] == name)

    def _probe(self, kind):
        """True after a success, False after as many failures as the probe allows, and None in between."""
        get = self.container[kind]["httpGet"]
        status, _ = self.kubelet.request(self.port(get["port"]), get["path"], timeout=0.05 if self.is_frozen else PATIENCE)
        self.failures[kind] = 0 if status == 200 else self.failures[kind] + 1
        return None if 0 < self.failures[kind] < self.container[kind]["failureThreshold"] else status == 200

    def probe(self):
        """Runs the probes once, acts on them, and returns whether the pod is ready."""
        assert self.running.is_running, f"{self.name} ended:\n{self.running.out.finish()}{self.running.err.finish()}"
        lives = self._probe("livenessProbe" if self.has_started else "startupProbe")
        if lives is False:
            self.kill_count += 1
            self.kill()
            self.start()
        self.has_started |= bool(lives)
        if self.has_started and (is_ready := self._probe("readinessProbe")) is not None:
            self.is_ready = is_ready
        return self.is_ready
