# SPDX-License-Identifier: Apache-2.0
"""A real kube-apiserver validates deploy/kubernetes. It runs with etcd in a network namespace, and no pod runs."""

import secrets
import shutil
import subprocess
import time
import unittest

import network
import pods
import yaml
from support import PATIENCE, Place, wait_until

STRICT = ("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors")


def stand_in(kind):
    """Defines a kind of cert-manager without its schema. So the server checks the metadata of such an object, but not its spec."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.cert-manager.io"},
        "spec": {
            "group": "cert-manager.io",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


class APIServer(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        missing = [program for program in ("kube-apiserver", "kubectl", "etcd") if not shutil.which(program)]
        cls.obstacle = f"{', '.join(missing)} not found on the PATH" if missing else network.obstacle()
        if cls.obstacle:
            return
        hosts = network.Network(1)
        cls.addClassCleanup(hosts.close)
        cls.place = Place()
        cls.addClassCleanup(cls.place.close)
        cls.inside = hosts.inside(1)
        folder, token = cls.place.folder, secrets.token_hex(16)
        key = folder / "accounts.key"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        cls.place.run([*cls.inside, "etcd", f"--data-dir={folder}/etcd"])
        server = cls.place.run([
            *cls.inside, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1",
            f"--advertise-address={hosts.address(1)}", "--endpoint-reconciler-type=none", f"--cert-dir={folder}/certificates",
            "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=https://kubernetes.invalid",
            f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
            "--token-auth-file=" + cls.place.file("tokens", f"{token},admin,admin,system:masters\n"),
        ])
        cls.options = [
            "--kubeconfig=" + cls.place.file("kubeconfig", ""), f"--cache-dir={folder}/cache", "--server=https://127.0.0.1:6443",
            f"--certificate-authority={folder}/certificates/apiserver.crt", f"--token={token}",
        ]

        def is_ready():
            assert server.is_running, server.text[-4000:]
            return cls.kubectl("get", "--raw=/readyz").returncode == 0 or time.sleep(1)

        wait_until(is_ready, lambda: f"the API server is ready:\n{server.text[-4000:]}", 8 * PATIENCE)
        # A dry run does not create the namespace, and its labels set the security level.
        cls.kubectl("apply", "-f", pods.MANIFESTS / "base/namespace.yaml").check_returncode()

    def setUp(self):
        if self.obstacle:
            self.skipTest(f"no API server has checked the Kubernetes manifests: {self.obstacle}")

    @classmethod
    def kubectl(cls, *arguments, objects=()):
        command = [*cls.inside, "kubectl", *cls.options, *arguments]
        return subprocess.run(command, input=yaml.safe_dump_all(objects), capture_output=True, text=True, timeout=4 * PATIENCE, check=False)

    def succeed(self, *arguments, **options):
        done = self.kubectl(*arguments, **options)
        self.assertEqual((done.returncode, done.stderr), (0, ""))
        return done.stdout

    def assert_accepted(self, folder, count):
        self.assertEqual(self.succeed(*STRICT, "-k", pods.MANIFESTS / folder).count("(server dry run)"), count)

    def assert_refused(self, item, reason):
        done = self.kubectl(*STRICT, "-f", "-", objects=[item])
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(reason, done.stderr)

    def test_the_base_is_accepted(self):
        self.assert_accepted("base", 4)

    def test_the_shared_key_overlay_is_accepted(self):
        self.assert_accepted("overlays/shared-key", 4)
        key = self.place.file("cluster.key", "key")
        self.succeed("-n", "gofer", "create", "secret", "generic", "gofer-key", f"--from-file={key}", "--dry-run=server")

    def test_the_sidecar_example_is_accepted(self):
        self.assert_accepted("sidecar", 5)

    def test_the_cert_manager_overlay_is_accepted_with_stand_ins_for_its_kinds(self):
        self.succeed("create", "-f", "-", objects=[stand_in("Certificate"), stand_in("Issuer")])
        wait_until(lambda: self.kubectl("get", "certificates,issuers").returncode == 0, "the server knows cert-manager's kinds")
        self.assert_accepted("overlays/cert-manager", 8)

    def test_a_misspelt_field_is_refused(self):
        service = pods.render("base")["Service", "gofer"]
        service["spec"]["publishNotReadyAdresses"] = service["spec"].pop("publishNotReadyAddresses")
        self.assert_refused(service, "publishNotReadyAdresses")

    def test_a_pod_template_that_is_not_restricted_is_refused(self):
        workload = pods.render("base")["StatefulSet", "gofer"]
        del workload["spec"]["template"]["spec"]["securityContext"]["seccompProfile"]
        self.assert_refused(workload, 'would violate PodSecurity "restricted')

    def test_the_service_and_the_budget_select_the_pods_of_the_stateful_set(self):
        objects = pods.render("base")
        workload, service = objects["StatefulSet", "gofer"]["spec"], objects["Service", "gofer"]["spec"]
        labels = workload["template"]["metadata"]["labels"]
        self.assertEqual(service["selector"], labels)
        self.assertEqual(objects["PodDisruptionBudget", "gofer"]["spec"]["selector"]["matchLabels"], labels)
        # pods.py assumes these settings.
        self.assertEqual((service["clusterIP"], service["publishNotReadyAddresses"]), ("None", True))
        self.assertEqual(workload["podManagementPolicy"], "Parallel")
