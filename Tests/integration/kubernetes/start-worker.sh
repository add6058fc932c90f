# SPDX-License-Identifier: Apache-2.0
# Makes the emulated machine a Kubernetes worker. kubernetes_cluster.py runs it there, in the folder of its files.
# shellcheck shell=bash

card=$(basename /sys/class/net/e*)
ip link set "$card" up
ip address add 10.77.0.2/24 dev "$card"
ip route add default via 10.77.0.1
modprobe -a br_netfilter overlay
sysctl -q net.ipv4.ip_forward=1
mkdir -p /etc/cni/net.d /volumes/{0..4}

# The small network makes new pods reuse the addresses of old ones.
cat >/etc/cni/net.d/pods.conf <<'END'
{"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/27", "rangeEnd": "10.244.0.21"}}
END

cat >/etc/containerd/config.toml <<'END'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.invalid/pause:test"
cni.bin_dir = "/usr/lib/cni"
END
systemctl restart containerd
ctr --namespace k8s.io images import images.tar

cat >kubelet.yaml <<'END'
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.96.0.10]
clusterDomain: cluster.local
# An image that is removed could not be pulled again.
imageGCHighThresholdPercent: 100
END
# Collecting garbage and statistics less often leaves more of the emulated CPU to the pods.
systemd-run --unit kubelet --setenv GOGC=400 "$PWD/kubelet" --config "$PWD/kubelet.yaml" --kubeconfig "$PWD/kubeconfig" \
    --node-ip 10.77.0.2 --housekeeping-interval 60s
# kube-proxy usually runs in a DaemonSet, which would restart it.
systemd-run --unit kube-proxy --property Restart=always --property RestartSec=2 "$PWD/kube-proxy" --kubeconfig "$PWD/kubeconfig"
