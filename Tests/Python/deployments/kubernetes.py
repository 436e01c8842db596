"""A Kubernetes cluster of one machine within the sandbox: control plane, containerd, kubelet, kube-proxy and DNS."""

import json
import os
import resource

import yaml

from deployments.podman import BUILD, prepare_context
from deployments.sandbox import HOME, daemon, shell, until_success
from support.reference_data import REPOSITORY

IMAGE = "localhost/raftoral"
ADDRESS, PODS, SERVICES = "10.78.0.1", "10.78.0.0/24", "10.79.0.0/24"
VOLUME_COUNT = 24


def create(*objects):
    shell("kubectl create -f -", stdin=yaml.safe_dump_all(objects))


def volume(name, **spec):
    spec = {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], **spec}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}


def start_control_plane():
    shell(f"""
        ip link add pods type bridge; ip address add {ADDRESS}/24 dev pods; ip link set pods address 02:00:00:00:00:01 up
        ip route add {SERVICES} dev pods
        openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=api -addext subjectAltName=IP:{ADDRESS} -keyout api.key -out api.crt
        token=$(openssl rand -hex 16)
        echo "$token,test,test,system:masters" >tokens.csv
        kubectl config set-cluster test --server=https://{ADDRESS}:6443 --certificate-authority=api.crt
        kubectl config set-credentials test --token="$token"
        kubectl config set-context test --cluster=test --user=test
        kubectl config use-context test
    """)
    daemon("etcd --data-dir=/run/etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379")
    daemon(
        f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address={ADDRESS} --advertise-address={ADDRESS}"
        f" --service-cluster-ip-range={SERVICES} --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv"
        f" --service-account-issuer=https://{ADDRESS}:6443 --service-account-key-file=api.crt"
        " --service-account-signing-key-file=api.key --kubelet-preferred-address-types=InternalIP")
    until_success("kubectl get --raw /readyz")
    alone = "--kubeconfig=kubeconfig --secure-port=0 --leader-elect=false"
    daemon(f"kube-controller-manager {alone} --root-ca-file=api.crt --flex-volume-plugin-dir=/run/flex")
    daemon(f"kube-scheduler {alone}")
    daemon(f"kube-proxy --kubeconfig=kubeconfig --cluster-cidr={PODS} --conntrack-max-per-core=0 --oom-score-adj=0")


def start_containerd():
    addresses = {"type": "host-local", "subnet": PODS, "routes": [{"dst": SERVICES}]}
    bridge = {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True, "ipam": addresses}
    (HOME / "cni").mkdir()
    (HOME / "cni/pods.conflist").write_text(json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}))
    (HOME / "containerd.toml").write_text(f"""
        version = 2
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "localhost/pause:1"
        restrict_oom_score_adj = true
        disable_apparmor = true
        cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{HOME}/cni"}}
    """)
    daemon("containerd --config containerd.toml")
    tag = f"{IMAGE}:{yaml.safe_load((REPOSITORY / 'deploy/helm/Chart.yaml').read_text())['appVersion']}"
    prepare_context("context")
    shell(f"{BUILD} --layers=false --tag {tag} context")
    shell("""tar -C /usr/bin -ch catatonit | podman import -q -c 'ENTRYPOINT ["/catatonit", "-P"]' - localhost/pause:1""")
    until_success("ctr version")
    shell(f"for name in localhost/pause:1 {tag}; do podman save -q $name | ctr -n k8s.io images import -; done")
    shell(f"ctr -n k8s.io images tag {tag} {IMAGE}:next")


def start_kubelet():
    # A kubelet wants these global settings. It gets plain files, so that the host keeps its own.
    for name, value in {"vm/overcommit_memory": 1, "kernel/panic": 10, "kernel/panic_on_oops": 1}.items():
        shell(f'file=$(mktemp -p /run); echo {value} >"$file"; mount --bind "$file" /proc/sys/{name}')
    (HOME / "kubelet.yaml").write_text(yaml.safe_dump({
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "address": ADDRESS, "cgroupDriver": "cgroupfs",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "volumePluginDir": "/run/flex", "failSwapOn": False, "oomScoreAdj": 0,
        "maxOpenFiles": resource.getrlimit(resource.RLIMIT_NOFILE)[1], "imageGCHighThresholdPercent": 100,
        "evictionHard": {"nodefs.available": "100Mi"}, "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    }))
    daemon(f"kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip {ADDRESS}")
    until_success("kubectl wait node/sandbox --for=condition=Ready")
    # To local volumes the kubelet applies fsGroup, as it does to the disks of a cloud.
    shell(f"mkdir -p /var/lib/disks/{{1..{VOLUME_COUNT}}}/lost+found")
    anywhere = {"required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}}
    create(*(volume(f"disk{n}", local={"path": f"/var/lib/disks/{n}"}, nodeAffinity=anywhere) for n in range(1, VOLUME_COUNT + 1)))


def start_dns():
    """With the 30 s of caching that most clusters have. It forwards nothing."""
    zone = "kubernetes cluster.local {\nkubeconfig kubeconfig test\nttl 30\n}"
    (HOME / "Corefile").write_text(f".:53 {{\nbind {ADDRESS}\n{zone}\ncache 30\n}}\n")
    daemon("coredns")
    shell(f"echo nameserver {ADDRESS} >/etc/resolv.conf")
    until_success("getent hosts kubernetes.default.svc.cluster.local")


def start_kubernetes():
    os.environ |= {"KUBECONFIG": str(HOME / "kubeconfig"), "image": IMAGE}
    (HOME / "deploy").symlink_to(REPOSITORY / "deploy")
    start_control_plane()
    start_containerd()
    start_kubelet()
    start_dns()
