#!/bin/sh
# Readies a machine of the lab for kubeadm. It has no registry, no cgroup controllers and no pod network.
set -e

# The kubelet writes these settings, which are global in the kernel.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
	kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
	file=$(mktemp)
	echo "${setting#*=}" >"$file"
	mount --bind "$file" "/proc/sys/${setting%=*}"
done
sysctl -qw net.ipv4.ip_forward=1

cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "localhost/raftvip:lab"
END
systemctl restart containerd

# One image has all names. Its entry point waits, and a patch mounts the other programs.
ctr -n k8s.io images import /opt/lab/lab.tar
for name in localhost/etcd:3.5.0 $(/opt/lab/kubeadm config images list --image-repository localhost --kubernetes-version v1.34.0); do
	ctr -n k8s.io images tag localhost/raftvip:lab "$name"
done
mkdir /opt/patches
for pod in etcd kube-apiserver kube-controller-manager kube-scheduler; do
	probes=
	[ $pod != etcd ] || probes='readinessProbe: null,'
	cat >/opt/patches/$pod.yaml <<END
spec:
  containers: [{name: $pod, livenessProbe: null, startupProbe: null, $probes volumeMounts: [{name: lab, mountPath: /usr/local/bin}, {name: loader, mountPath: /lib64/ld-linux-x86-64.so.2}]}]
  volumes: [{name: lab, hostPath: {path: /opt/lab}}, {name: loader, hostPath: {path: /lib64/ld-linux-x86-64.so.2}}]
END
done

cat >/etc/systemd/system/kubelet.service <<'END'
[Unit]
StartLimitIntervalSec=0
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
ExecStart=/opt/lab/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf \
	--config=/var/lib/kubelet/config.yaml --enforce-node-allocatable= $KUBELET_KUBEADM_ARGS
Restart=always
RestartSec=1
END
systemctl daemon-reload
ln -sf /opt/lab/kubelet /opt/lab/kubectl /usr/local/bin/
mkdir -p ~/.kube
ln -sf /etc/kubernetes/admin.conf ~/.kube/config
