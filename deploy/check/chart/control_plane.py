"""Kubernetes without nodes: etcd, the API server, the controllers that the chart needs, and Helm."""

import json
import os
import pathlib
import secrets
import shutil
import ssl
import subprocess
import time
import urllib.error
import urllib.request

PACKAGES = ["kubernetes-helm=4.2.0", "kubernetes-server=1.34.3", "etcd=3.4.16"]
ADDRESS = "10.77.0.1"
CONTROLLERS = "statefulset,disruption,serviceaccount,root-ca-cert-publisher"
TIMEOUT = 180


def install():
    """Installs the programs once per machine. Returns their directory."""
    home = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    cache = pathlib.Path(os.environ.get("CAUSEWAY_CACHE") or home / "causeway")
    folder = cache / "-".join(["kubernetes", *(package.split("=")[1] for package in PACKAGES)])
    if not (folder / ".complete").exists():
        assert shutil.which("micromamba"), "install micromamba: it fetches Helm and Kubernetes from conda-forge"
        shutil.rmtree(folder, ignore_errors=True)
        run("micromamba", "create", "--quiet", "--yes", "--prefix", folder, "--channel", "conda-forge", *PACKAGES)
        (folder / ".complete").touch()
    return folder / "bin"


def run(*command, **options):
    """Output of a command, which has to succeed."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{command} exits with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def until(what, condition, step=lambda: None):
    """Returns the first true value of the condition."""
    deadline = time.monotonic() + TIMEOUT
    while True:
        step()
        if value := condition():
            return value
        assert time.monotonic() < deadline, f"not within {TIMEOUT} s: {what}"
        time.sleep(0.2)


class ControlPlane:
    """Its processes end with the process namespace of the caller."""

    def __init__(self, programs, work):
        self.processes, signing_key = {}, work / "signing.key"
        run("openssl", "genrsa", "-out", signing_key, "2048")
        self.programs, self.work, self.token = programs, work, secrets.token_hex(16)
        self.config, self.certificate = work / "kubeconfig", work / "server/apiserver.crt"
        (work / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        server = {"server": f"https://{ADDRESS}:6443", "certificate-authority": str(self.certificate)}
        self.config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "it",
            "clusters": [{"name": "it", "cluster": server}], "users": [{"name": "it", "user": {"token": self.token}}],
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        }))
        self.config.chmod(0o600)
        self.start("etcd", f"--data-dir={work}/etcd")
        self.start(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={work}/server",
            f"--advertise-address={ADDRESS}", "--service-cluster-ip-range=10.78.0.0/24",
            f"--token-auth-file={work}/tokens", "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={signing_key}", f"--service-account-signing-key-file={signing_key}",
            "--disable-admission-plugins=StorageObjectInUseProtection", "--enable-priority-and-fairness=false",
        )
        until("the API server is ready", self.is_ready)
        self.start(
            "kube-controller-manager", f"--kubeconfig={self.config}", f"--controllers={CONTROLLERS}",
            "--leader-elect=false", "--secure-port=0",
        )

    def start(self, name, *arguments):
        with open(self.work / f"{name}.log", "w") as log:
            self.processes[name] = subprocess.Popen([self.programs / name, *arguments], stdout=log, stderr=log, env={})

    def is_ready(self):
        assert all(process.poll() is None for process in self.processes.values()), "the control plane has ended"
        try:
            self.tls = ssl.create_default_context(cafile=self.certificate)
            return self.request("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def request(self, method, path, body=None):
        """A body that is a text is sent as YAML."""
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        kind, data = ("application/yaml", body) if isinstance(body, str) else (kind, body and json.dumps(body))
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        data = data and data.encode()
        return fetch(urllib.request.Request(f"https://{ADDRESS}:6443{path}", data, headers, method=method), self.tls)

    def ask(self, method, path, body=None):
        """The response as an object; None if the object does not exist."""
        status, text = self.request(method, path, body)
        assert status < 300 or status == 404, f"{method} {path}: {text}"
        return json.loads(text) if status < 300 else None

    def helm(self, *arguments):
        return run(self.programs / "helm", *arguments, env={"KUBECONFIG": str(self.config), "HOME": str(self.work)})

    def refusal(self, *arguments):
        """The message of a Helm command that has to fail."""
        try:
            self.helm(*arguments)
        except AssertionError as error:
            return str(error).split("\n", 1)[1]
        raise AssertionError(f"helm accepts {arguments}")


def fetch(request, tls, timeout=60):
    """Status and body. Never uses a proxy."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    try:
        with opener.open(request, timeout=timeout) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
