"""Stands in for scheduler, kubelet, DNS and volumes: runs the pods of the API server in namespaces of the kernel.

Each pod gets a new address, its volumes, variables, init containers, probes, preStop hook and grace period. Probes run
at every step, whatever their period. A container is never restarted: an unexpected end fails the check.
"""

import base64
import contextlib
import json
import os
import pathlib
import re
import signal
import ssl
import subprocess
import sys
import time

from control_plane import ADDRESS, fetch, run

HERE = pathlib.Path(__file__).resolve().parent
CONTAINER_KEYS = {
    "name", "args", "env", "volumeMounts", "ports", "startupProbe", "livenessProbe", "readinessProbe", "lifecycle",
    # The API server checks these; they have no effect here.
    "image", "imagePullPolicy", "resources", "securityContext", "terminationMessagePath", "terminationMessagePolicy",
}
# Probes of a kubelet do not verify certificates.
PROBE_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
PROBE_TLS.check_hostname, PROBE_TLS.verify_mode = False, ssl.CERT_NONE
# /etc/hosts is rewritten in place, with a constant size, because containers have it mounted.
HOSTS_BYTES = 4096


def lay_network():
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "pods", "address", "02:00:00:00:00:01", "type", "bridge")
    run("ip", "address", "add", f"{ADDRESS}/24", "dev", "pods")
    run("ip", "link", "set", "pods", "up")
    os.makedirs("/run/netns", exist_ok=True)
    run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")


def children(parent):
    for status in pathlib.Path("/proc").glob("[0-9]*/status"):
        with contextlib.suppress(OSError):
            if f"\nPPid:\t{parent}\n" in status.read_text():
                yield int(status.parent.name)


class Kubelet:
    def __init__(self, plane, base, work, binary):
        self.plane, self.base, self.work = plane, base, work
        self.pods, self.ended, self.addresses = {}, [], iter(range(10, 250))
        # Names of pods that stay pending.
        self.held = set()
        # Names of pods whose DNS answers stay as they are.
        self.stale = set()
        (work / "root").mkdir()
        (work / "nsswitch.conf").write_text("hosts: files\n")
        text = (HERE.parents[1] / "Containerfile").read_text()
        self.entrypoint = json.loads(re.search(r"^ENTRYPOINT (.*)", text, re.MULTILINE)[1])
        # The binary of a test build needs its libraries. The loader finds some only through its cache.
        libraries = re.findall(r"(/\S+) \(", subprocess.run(["ldd", binary], capture_output=True, text=True).stdout)
        libraries.append("/etc/ld.so.cache")
        self.image = [(str(binary), self.entrypoint[0], True), *((path, path, True) for path in libraries)]
        self.image += [(str(work / "nsswitch.conf"), "/etc/nsswitch.conf", True)]
        self.image += [(f"/dev/{name}", f"/dev/{name}", False) for name in ("null", "urandom")]

    def get(self, path):
        return self.plane.ask("GET", f"{self.base}/{path}")

    def step(self, only=None):
        for found in self.get("pods")["items"]:
            name = found["metadata"]["name"]
            if only not in (None, name):
                continue
            if name not in self.pods and name not in self.held and self.has_claims(found):
                binding = {"metadata": {"name": name}, "target": {"name": "machine"}}
                if self.plane.ask("POST", f"{self.base}/pods/{name}/binding", binding):
                    self.pods[name] = Pod(self, found)
                    self.publish_names()
            elif name in self.pods and "deletionTimestamp" not in found["metadata"]:
                self.pods[name].step()
            elif name in self.pods and self.pods[name].stop():
                self.plane.ask("DELETE", f"{self.base}/pods/{name}?gracePeriodSeconds=0")
                self.ended.append(self.pods.pop(name))
                self.publish_names()

    def has_claims(self, pod):
        claims = [volume["persistentVolumeClaim"] for volume in pod["spec"]["volumes"] if "persistentVolumeClaim" in volume]
        return all(self.get(f"persistentvolumeclaims/{claim['claimName']}") for claim in claims)

    def publish_names(self):
        """A pod has a name through a headless Service that selects it."""
        lines = ["127.0.0.1 localhost"]
        for service in self.get("services")["items"]:
            name, space, spec = service["metadata"]["name"], service["metadata"]["namespace"], service["spec"]
            if spec["clusterIP"] == "None" and spec.get("publishNotReadyAddresses"):
                for pod in self.pods.values():
                    if pod.spec.get("subdomain") == name and spec["selector"].items() <= pod.labels.items():
                        lines.append(f"{pod.address} {pod.spec['hostname']}.{name}.{space}.svc.cluster.local")
        for pod in self.pods.values():
            if pod.name not in self.stale:
                with open(pod.folder / "hosts", "r+b", buffering=0) as hosts:
                    hosts.write("\n".join(lines).encode().ljust(HOSTS_BYTES, b"\n"))


class Pod:
    def __init__(self, kubelet, found):
        self.kubelet, self.spec = kubelet, found["spec"]
        self.name, self.labels = found["metadata"]["name"], found["metadata"].get("labels", {})
        number = next(kubelet.addresses)
        self.address, self.wire = f"10.77.0.{number}", f"pod{number}"
        self.folder = kubelet.work / f"{self.wire}-{self.name}"
        self.folder.mkdir()
        (self.folder / "hosts").touch()
        self.pending = list(self.spec["initContainers"])
        self.processes, self.status, self.stopping_since, self.signalled = {}, None, None, False
        # Unlike `ready`, `serves` stays true if a probe fails later.
        self.ready = self.serves = False
        run("ip", "netns", "add", self.wire)
        run("ip", "link", "add", self.wire, "type", "veth", "peer", "name", "eth0", "netns", self.wire)
        run("ip", "link", "set", self.wire, "master", "pods", "up")
        commands = f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n"
        run("ip", "-n", self.wire, "-batch", "-", input=commands)
        self.volumes = {volume["name"]: self.volume(volume) for volume in self.spec["volumes"]}

    def connect(self, connected):
        run("ip", "link", "set", self.wire, "up" if connected else "down")

    def volume(self, volume):
        """Prepares a directory. Gives all files to fsGroup, as drivers do that ignore fsGroupChangePolicy."""
        folder, writable = self.folder / volume["name"], 0o660
        if claim := volume.get("persistentVolumeClaim"):
            uid = self.kubelet.get(f"persistentvolumeclaims/{claim['claimName']}")["metadata"]["uid"]
            folder = self.kubelet.work / f"volume-{uid}"
            (folder / "lost+found").mkdir(parents=True, exist_ok=True)
        elif "emptyDir" in volume:
            folder.mkdir()
            folder.chmod(0o1777)
        else:
            writable = 0o440
            source = volume.get("secret") or volume["configMap"]
            if "secret" in volume:
                data = self.kubelet.get(f"secrets/{source['secretName']}")["data"]
                data = {key: base64.b64decode(value).decode() for key, value in data.items()}
            else:
                data = self.kubelet.get(f"configmaps/{source['name']}")["data"]
            (folder / "..data").mkdir(parents=True)
            for item in source.get("items") or [{"key": key, "path": key} for key in data]:
                (folder / "..data" / item["path"]).write_text(data[item["key"]])
                (folder / "..data" / item["path"]).chmod(source["defaultMode"])
                (folder / item["path"]).symlink_to(f"..data/{item['path']}")
        for path in [folder, *folder.rglob("*")]:
            os.chown(path, -1, self.spec["securityContext"]["fsGroup"])
            path.chmod(path.stat().st_mode | writable | (0o2110 if path.is_dir() else 0))
        return folder

    def command(self, container, arguments):
        assert not set(container) - CONTAINER_KEYS, f"not run here: {set(container) - CONTAINER_KEYS}"
        environment = {}

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda found: environment.get(found[1], found[0]), text)

        for variable in container["env"]:
            source = variable.get("valueFrom")
            if not source:
                value = expand(variable.get("value", ""))
            elif reference := source.get("configMapKeyRef"):
                value = self.kubelet.get(f"configmaps/{reference['name']}")["data"][reference["key"]]
            else:
                value = {"metadata.name": self.name}[source["fieldRef"]["fieldPath"]]
            environment[variable["name"]] = value
        mounts = [(str(self.volumes[at["name"]]), at["mountPath"], at.get("readOnly")) for at in container["volumeMounts"]]
        mounts.append((str(self.folder / "hosts"), "/etc/hosts", True))
        security = self.spec["securityContext"]
        spec = {
            "root": str(self.kubelet.work / "root"), "mounts": self.kubelet.image + mounts, "environment": environment,
            "user": security["runAsUser"], "group": security["runAsGroup"], "groups": [security["fsGroup"]],
            "command": self.kubelet.entrypoint + [expand(word) for word in arguments],
        }
        spaces = ["nsenter", f"--net=/run/netns/{self.wire}", "unshare", "--mount", "--pid", "--fork", "--kill-child"]
        return [*spaces, sys.executable, "-IS", str(HERE / "container.py"), json.dumps(spec)]

    def start(self, container):
        with open(self.folder / f"{container['name']}.log", "w") as log:
            command = self.command(container, container["args"])
            self.processes[container["name"]] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def execute(self, *arguments):
        """Runs the binary as `kubectl exec` does, with the mounts and variables of the first container."""
        return run(*self.command(self.spec["containers"][0], arguments))

    def log(self, container):
        path = self.folder / f"{container}.log"
        return path.read_text() if path.exists() else ""

    def probe(self, kind):
        """True if the probe of this kind succeeds in all containers that have one."""
        for container in self.spec["containers"]:
            if kind in container:
                get = container[kind]["httpGet"]
                port = {port["name"]: port["containerPort"] for port in container["ports"]}[get["port"]]
                try:
                    url = f"{get['scheme'].lower()}://{self.address}:{port}{get['path']}"
                    if fetch(url, PROBE_TLS, container[kind]["timeoutSeconds"])[0] >= 400:
                        return False
                except OSError:
                    return False
        return True

    def step(self):
        while self.pending:
            process = self.processes.get(self.pending[0]["name"])
            if process is None:
                self.start(self.pending[0])
            if process is None or process.poll() is None:
                return
            assert process.returncode == 0, f"{self.name}: {self.pending[0]['name']} exits with {process.returncode}"
            self.pending.pop(0)
        for container in self.spec["containers"]:
            if container["name"] not in self.processes:
                self.start(container)
        codes = [self.processes[container["name"]].poll() for container in self.spec["containers"]]
        is_done = self.spec["restartPolicy"] == "Never" and set(codes) == {0}
        assert is_done or set(codes) == {None}, f"{self.name}: containers exit with {codes}"
        self.ready = not is_done and (self.serves or self.probe("startupProbe")) and self.probe("readinessProbe")
        self.serves |= self.ready
        status = {
            "phase": "Succeeded" if is_done else "Running",
            "conditions": [{"type": "Ready", "status": str(self.ready)}],
        }
        if status != self.status:
            self.status = status
            self.kubelet.plane.ask("PATCH", f"{self.kubelet.base}/pods/{self.name}/status", {"status": status})

    def stop(self):
        """Continues to stop the pod. True when it has ended; fails if SIGKILL would be needed."""
        self.ready = self.serves = False
        self.stopping_since = self.stopping_since or time.monotonic()
        waited = time.monotonic() - self.stopping_since
        assert waited < self.spec["terminationGracePeriodSeconds"], f"{self.name} does not end on SIGTERM"
        hooks = [container["lifecycle"]["preStop"] for container in self.spec["containers"] if "lifecycle" in container]
        running = [process for process in self.processes.values() if process.poll() is None]
        if not self.signalled and all(waited >= hook["sleep"]["seconds"] for hook in hooks):
            self.signalled = True
            for process in running:
                for child in children(process.pid):
                    os.kill(child, signal.SIGTERM)
        if not running:
            run("ip", "link", "delete", self.wire)
        return not running
