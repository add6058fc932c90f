# SPDX-License-Identifier: Apache-2.0
"""Kubernetes' API server and etcd in a network namespace without a way out, and a shell with kubectl for them."""

import json
import os
import secrets
import shutil
import subprocess
import time
import unittest

import network
from support import GOFER, PATIENCE, Place, wait_until

SERVICE_NETWORK = "10.96.0.0/24"


def need_programs(*programs):
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        raise unittest.SkipTest(f"Kubernetes does not run, because the PATH lacks {', '.join(missing)}")


class ControlPlane:
    def __init__(self, add_cleanup):
        need_programs("kube-apiserver", "kubectl", "etcd")
        if obstacle := network.obstacle():
            raise unittest.SkipTest(obstacle)
        self.network = network.Network(1)
        add_cleanup(self.network.close)
        self.place = Place()
        add_cleanup(self.place.close)
        self.folder = self.place.folder
        self.inside = self.network.inside(1)
        self.kubeconfig = self.folder / "kubeconfig"
        self.certificate = self.folder / "apiserver.crt"
        (self.folder / "bin").mkdir()
        (self.folder / "bin/gofer").symlink_to(GOFER)
        self.place.environment = {"PATH": f"{self.folder}/bin:{os.environ['PATH']}", "HOME": self.folder, "KUBECONFIG": self.kubeconfig}
        self._start_api_server()

    def _start_api_server(self):
        address = self.network.address(1)
        token = secrets.token_hex(16)
        key = self.folder / "accounts.key"
        self.sh(f"openssl genrsa -out {key} 2048")
        self.start("etcd", f"--data-dir={self.folder}/etcd", "--unsafe-no-fsync")
        server = self.start(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={address}", f"--advertise-address={address}",
            f"--cert-dir={self.folder}", f"--service-cluster-ip-range={SERVICE_NETWORK}", "--kubelet-preferred-address-types=InternalIP",
            "--service-account-issuer=https://kubernetes.invalid", f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--token-auth-file=" + self.place.file("accounts.csv", f"{token},admin,admin,system:masters\n"),
        )
        # The certificate's path is relative, so the two files also work on the worker.
        cluster = {"server": f"https://{address}:6443", "certificate-authority": self.certificate.name}
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }))

        def is_ready():
            assert server.is_running, server.text[-4000:]
            return self.attempt("kubectl get --raw=/readyz").returncode == 0 or time.sleep(1)

        wait_until(is_ready, lambda: f"the API server is ready:\n{server.text[-4000:]}", 8 * PATIENCE)

    def start_controllers(self):
        options = (f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0")
        self.start("kube-scheduler", *options)
        paths = (f"--root-ca-file={self.certificate}", f"--flex-volume-plugin-dir={self.folder}/flex")
        self.start("kube-controller-manager", *options, *paths)

    def start(self, *command):
        return self.place.run([*self.inside, *command])

    def attempt(self, script, text=""):
        """Runs a script in the namespace and the folder, with `text` as its input."""
        command = [*self.inside, "timeout", "600", "bash", "-eo", "pipefail", "-c", script]
        return subprocess.run(command, input=text, cwd=self.folder, env=self.place.environment, capture_output=True, text=True, check=False)

    def sh(self, script, text=""):
        done = self.attempt(script, text)
        assert done.returncode == 0, f"{script}\nexited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout
