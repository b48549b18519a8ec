"""Installs the Helm chart into a real control plane, and runs its pods as they are rendered.

    main.py BINARY

Needs root, micromamba, openssl, util-linux and iproute2. Everything runs in namespaces that end with this program.
"""

import base64
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from control_plane import ControlPlane, install, run, until
from kubelet import Kubelet, lay_network

ROOT = pathlib.Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/helm/causeway"
BASE = "/api/v1/namespaces/copy"
OWN_SECRETS = "--set=secrets.authority=causeway-authority,secrets.adminToken=causeway-admin"
EVERY_VALUE = {
    "replicas": 5, "region": "hohhot", "config": '[log]\nformat = "json"\n',
    "image": {"repository": "example.org/causeway", "tag": "1", "pullPolicy": "Always", "pullSecrets": ["pull"]},
    "secrets": {"authority": "a", "adminToken": "b"}, "certificates": {"validFor": "1y", "hosts": ["c.example", "::1"]},
    "cluster": {
        "found": False, "otherPeers": ["o-0.example:7501"], "removedNodes": ["n"], "domain": "k", "listenAddress": "[::]",
    },
    "storage": {"size": "1Ti", "className": "fast"},
    "service": {"type": "NodePort", "nameServerPort": 9876, "annotations": {"a": "b"}},
    "resources": {"limits": {"cpu": 2}}, "stop": {"delaySeconds": 30, "graceSeconds": 600},
    "pod": {
        "onePerMachine": False, "labels": {"a": "b"}, "annotations": {"a": "b"}, "nodeSelector": {"a": "b"},
        "tolerations": [{"operator": "Exists"}], "priorityClassName": "high", "serviceAccountName": "own",
        "env": [{"name": "A", "value": "b"}], "volumes": [{"name": "s", "secret": {"secretName": "s"}}],
        "volumeMounts": [{"name": "s", "mountPath": "/run/secrets/s"}],
    },
}


class Check:
    def __init__(self, programs, work, binary):
        self.work = work
        lay_network()
        self.plane = ControlPlane(programs, work)
        # The API server refuses pods that break the strictest Pod Security Standard.
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.plane.ask("POST", "/api/v1/namespaces", {"metadata": {"name": "copy", "labels": labels}})
        self.kubelet = Kubelet(self.plane, BASE, work, binary)
        self.pods = self.kubelet.pods
        until("the controllers work", lambda: self.kubelet.get("serviceaccounts/default"))
        until("the controllers work", lambda: self.kubelet.get("configmaps/kube-root-ca.crt"))

    def helm(self, verb, *arguments, release="causeway"):
        return self.plane.helm(verb, release, CHART, "--namespace=copy", *arguments)

    def refusal(self, verb, *arguments):
        return self.plane.refusal(verb, "causeway", CHART, "--namespace=copy", *arguments)

    def until(self, what, condition):
        return until(what, condition, self.kubelet.step)

    def until_logged(self, pod, container, text):
        self.until(f"{pod} logs {text}", lambda: pod in self.pods and text in self.pods[pod].log(container))

    def causeway(self, pod, *arguments):
        return json.loads(self.pods[pod].execute("--token-file=/etc/causeway/admin/token", "-ojson", *arguments))

    def until_ready(self, *names):
        """Waits for these pods. Checks that they have the first cluster, and returns the ids of its voters."""
        self.until(f"{names} are ready", lambda: all(name in self.pods and self.pods[name].ready for name in names))
        for name in names:
            assert self.causeway(name, "version")["node"]["cluster"] == self.cluster, f"{name} has another cluster"
        nodes = {}

        def are_voters():
            items = self.causeway(names[0], "cluster", "nodes")["items"]
            nodes.update({node["name"]: node["id"] for node in items})
            return sorted(node["name"] for node in items if node["member"] == "voter") == sorted(names)

        self.until(f"{names} are the voters", are_voters)
        return nodes

    def delete(self, name, with_volume=False):
        pod = self.pods[name]
        if with_volume:
            self.plane.ask("DELETE", f"{BASE}/persistentvolumeclaims/data-{name}")
        self.plane.ask("DELETE", f"{BASE}/pods/{name}")
        self.until(f"{name} ends", lambda: pod in self.kubelet.ended)
        return pod

    def scale(self, replicas):
        path = "/apis/apps/v1/namespaces/copy/statefulsets/causeway/scale"
        self.plane.ask("PATCH", path, {"spec": {"replicas": replicas}})

    def secrets(self):
        return [self.kubelet.get(f"secrets/causeway-{name}")["data"] for name in ("authority", "admin")]

    def values_are_checked_and_documented(self):
        self.plane.helm("lint", "--strict", CHART, OWN_SECRETS)
        assert "set secrets.authority" in self.refusal("template"), "helm template must not generate secrets"
        assert "kind: Secret" not in self.helm("template", OWN_SECRETS)
        assert "replicsa" in self.refusal("install", "--set=replicsa=3")
        assert "helm template" in self.refusal("install", "--set=repair.args={version}")
        assert "another release name" in self.refusal("install", "--set=cluster.otherPeers={causeway-0.far:7501}")
        version = re.search(r'^version = (".*")', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[1]
        assert f"appVersion: {version}" in (CHART / "Chart.yaml").read_text()
        # The API server validates every object. The service account is missing, so no pod is created.
        (self.work / "every.json").write_text(json.dumps(EVERY_VALUE))
        self.plane.helm("install", "every", CHART, "--values", self.work / "every.json")
        assert self.plane.helm("get", "manifest", "every").count("{name: name-server, port: 9876}") == 2
        self.plane.helm("uninstall", "every")
        self.kubelet.held = {"causeway-2"}
        self.helm("install", "--set=stop.delaySeconds=1")
        defaults = json.loads(self.plane.helm("get", "values", "causeway", "--namespace=copy", "--all", "-ojson"))
        defaults["stop"]["delaySeconds"] = int(re.search(r"delaySeconds: (\d+)", (CHART / "values.yaml").read_text())[1])
        table = (CHART / "README.md").read_text().split("## Values")[1]
        rows = re.findall(r"^\| `([\w.]+)` \| `(.*?)` \|", table, re.MULTILINE)
        schema = json.loads((CHART / "values.schema.json").read_text())
        assert {key: json.loads(value) for key, value in rows} == leaves(defaults, schema), "the table of README.md"
        assert set(leaves(defaults, schema)) - set(leaves(EVERY_VALUE, schema)) == {"repair.ordinal", "repair.args"}

    def the_cluster_is_founded_when_all_pods_are_empty(self):
        self.until_logged("causeway-1", "form", "waiting for causeway-2")
        self.until_logged("causeway-0", "form", "waiting for causeway-2")
        self.kubelet.held = set()
        self.until("causeway-0 is ready", lambda: self.pods["causeway-0"].ready)
        self.cluster = self.causeway("causeway-0", "version")["node"]["cluster"]
        self.ids = self.until_ready(*THREE)
        self.causeway("causeway-1", "user", "create", "anna", "--role=viewer")
        budget = "/apis/policy/v1/namespaces/copy/poddisruptionbudgets/causeway"
        self.until("one pod may be evicted", lambda: self.plane.ask("GET", budget)["status"]["disruptionsAllowed"] == 1)

    def a_deleted_pod_leaves_gracefully_and_returns(self):
        pod = self.delete("causeway-1")
        assert [pod.processes[name].returncode for name in ("node", "renewal")] == [0, 0]
        assert "node stopped" in pod.log("node") and "its partitions" in pod.log("node")
        assert self.until_ready(*THREE) == self.ids
        (self.pods["causeway-1"].volumes["certificates"] / "tls/causeway-1.pem").unlink()
        self.until_logged("causeway-1", "renewal", "has a certificate")

    def the_founder_without_volume_and_peers_waits_and_rejoins(self):
        self.kubelet.held = {"causeway-0"}
        self.delete("causeway-0", with_volume=True)
        others = [self.pods[name] for name in THREE[1:]]
        for pod in others:
            pod.connect(False)
        self.kubelet.held = set()
        # Both lines appear after a whole round, at the point where it would found a cluster.
        until("causeway-0 waits", lambda: self.waits("causeway-0"))
        assert not (self.pods["causeway-0"].volumes["data"] / "IDENTITY").exists()
        others[0].connect(True)
        until("a node without a majority is alive", lambda: others[0].probe("livenessProbe"))
        until("and not ready", lambda: not others[0].probe("readinessProbe"))
        others[1].connect(True)
        ids = self.until_ready(*THREE)
        assert ids == {**self.ids, "causeway-0": 4}, ids
        self.ids = ids

    def waits(self, name):
        """Runs only this pod, because probes of disconnected pods take long."""
        self.kubelet.step(only=name)
        log = self.pods[name].log("form") if name in self.pods else ""
        assert "founds" not in log, log
        return log.count("waiting for") >= 2

    def an_upgrade_replaces_one_pod_at_a_time_and_keeps_the_secrets(self):
        token = base64.b64encode(b"cwy_" + os.urandom(20).hex().encode()).decode()
        self.plane.ask("PATCH", f"{BASE}/secrets/causeway-admin", {"data": {"token": token}})
        before, old, last = self.secrets(), list(self.pods.values()), self.pods["causeway-2"]
        self.kubelet.stale = {"causeway-0"}
        self.helm("upgrade", "--reuse-values", '--set-json=config="[log]\\nformat = \\"json\\""')

        # With the old address of the new pod, causeway-0 would have no majority when the next one stops.
        self.until("causeway-2 is replaced", lambda: self.pods.get("causeway-2") not in (None, last))
        self.until("the new pod answers", lambda: self.pods["causeway-2"].probe("livenessProbe"))
        renewed_at = time.monotonic() + 15
        self.until("DNS is stale", lambda: time.monotonic() > renewed_at)
        assert not self.pods["causeway-2"].serves and all(self.pods[name].serves for name in THREE[:2])
        self.kubelet.stale = set()
        self.kubelet.publish_names()

        def is_replaced():
            replacing = [name for name in THREE if name not in self.pods or not self.pods[name].serves]
            assert len(replacing) <= 1, replacing
            return all(pod in self.kubelet.ended for pod in old)

        self.until("all pods are replaced", is_replaced)
        # Commands now use the new token.
        assert self.until_ready(*THREE) == self.ids and self.secrets() == before
        assert '"message":"node started"' in self.pods["causeway-0"].log("node")

    def scaling_restarts_no_pod_and_keeps_the_majority(self):
        old = dict(self.pods)
        self.helm("upgrade", "--reuse-values", "--set=replicas=4")
        self.until_ready(*THREE, "causeway-3")
        assert "cluster.removedNodes" in self.refusal("upgrade", "--reuse-values", "--set=replicas=3")
        self.causeway("causeway-0", "cluster", "remove", "causeway-3")
        self.until("a removed node is not ready", lambda: not self.pods["causeway-3"].ready)
        self.helm("upgrade", "--reuse-values", "--set=replicas=3,cluster.removedNodes={causeway-3}")
        self.until("causeway-3 ends", lambda: self.pods == old)
        self.until_ready(*THREE)

    def the_last_volume_is_recovered_with_the_repair_pod(self):
        self.scale(0)
        self.until("all pods end", lambda: not self.pods)
        for name in ("causeway-0", "causeway-2"):
            self.plane.ask("DELETE", f"{BASE}/persistentvolumeclaims/data-{name}")
        arguments = "--set=repair.ordinal=1,repair.args={cluster,recover,--others-are-gone}"
        pod = self.helm("template", "--is-upgrade", "--show-only=templates/repair.yaml", arguments)
        self.plane.ask("POST", f"{BASE}/pods?fieldValidation=Strict", pod)
        self.until("it succeeds", lambda: self.kubelet.get("pods/causeway-repair")["status"]["phase"] == "Succeeded")
        self.plane.ask("DELETE", f"{BASE}/pods/causeway-repair")
        del self.pods["causeway-repair"]
        self.scale(3)
        self.until_ready(*THREE)
        assert [user["name"] for user in self.causeway("causeway-0", "user", "list")["items"]].count("anna") == 1

    def a_release_in_another_region_joins(self):
        peer = "causeway-0.causeway-nodes.copy.svc.cluster.local:7501"
        values = f"--set=replicas=1,region=qingdao,cluster.found=false,cluster.otherPeers={{{peer}}}"
        self.helm("install", OWN_SECRETS, values, release="far")
        self.until_ready(*THREE, "far-causeway-0")
        for log in self.work.glob("pod*/*.log"):
            assert "cwy_" not in log.read_text() and "note:" not in log.read_text(), log


THREE = ["causeway-0", "causeway-1", "causeway-2"]
STEPS = [
    Check.values_are_checked_and_documented,
    Check.the_cluster_is_founded_when_all_pods_are_empty,
    Check.a_deleted_pod_leaves_gracefully_and_returns,
    Check.the_founder_without_volume_and_peers_waits_and_rejoins,
    Check.an_upgrade_replaces_one_pod_at_a_time_and_keeps_the_secrets,
    Check.scaling_restarts_no_pod_and_keeps_the_majority,
    Check.the_last_volume_is_recovered_with_the_repair_pod,
    Check.a_release_in_another_region_joins,
]


def leaves(values, schema, prefix=""):
    """Values by their dotted keys."""
    found = {}
    for key, value in values.items():
        part = schema["properties"][key]
        found.update(leaves(value, part, f"{prefix}{key}.") if "properties" in part else {prefix + key: value})
    return found


def main():
    binary, programs = pathlib.Path(sys.argv[1]).resolve(), install()
    if len(sys.argv) == 2:
        with tempfile.TemporaryDirectory() as work:
            spaces = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
            sys.exit(subprocess.run([*spaces, sys.executable, "-B", __file__, binary, work], check=False).returncode)
    work, begun = pathlib.Path(sys.argv[2]), time.monotonic()
    os.umask(0o022)
    run("mount", "-t", "tmpfs", "tmpfs", work)
    try:
        check = Check(programs, work, binary)
        for step in STEPS:
            print(f"{time.monotonic() - begun:4.0f} s  {step.__name__.replace('_', ' ')}", flush=True)
            step(check)
    except Exception:
        for log in sorted(work.glob("*.log")) + sorted(work.glob("pod*/*.log")):
            lines = [line[:400] for line in log.read_text().splitlines()[-8:]]
            print(f"--- {log.relative_to(work)}", *lines, sep="\n", file=sys.stderr)
        raise
    print(f"{time.monotonic() - begun:4.0f} s  done")


main()
