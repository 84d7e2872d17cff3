package e2e

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A podSpec has the fields of a Pod's or a DaemonSet's spec that decide whether raftvip can work.
type podSpec struct {
	Template    *struct{ Spec podSpec }
	HostNetwork bool `yaml:"hostNetwork"`
	Containers  [1]struct {
		Image    string
		Security struct {
			ReadOnly     bool `yaml:"readOnlyRootFilesystem"`
			Capabilities struct{ Add, Drop []string }
		} `yaml:"securityContext"`
		Liveness  podProbe `yaml:"livenessProbe"`
		Readiness podProbe `yaml:"readinessProbe"`
		Mounts    []struct {
			Name     string
			Path     string `yaml:"mountPath"`
			ReadOnly bool   `yaml:"readOnly"`
		} `yaml:"volumeMounts"`
	}
	Volumes []struct {
		Name      string
		HostPath  struct{ Path string } `yaml:"hostPath"`
		Projected *struct {
			Mode int `yaml:"defaultMode"`
		}
	}
}

type podProbe struct {
	Get struct{ Host, Port, Path string } `yaml:"httpGet"`
}

// runPod starts the container of a manifest on m as a kubelet would. awaitProbes waits until its probes
// succeed. A kubelet, like "podman kube play", needs cgroup controllers, which machines lack.
func (f *fleet) runPod(m *netlab.Machine, manifest string) (awaitProbes func()) {
	f.t.Helper()
	var object struct{ Spec podSpec }
	must(f.t, yaml.Unmarshal(get[[]byte](f.t)(os.ReadFile(m.Path(manifest))), &object))
	pod := object.Spec
	if pod.Template != nil {
		pod = pod.Template.Spec
	}
	if !pod.HostNetwork {
		f.t.Fatalf("%s: the pod is not in the host's network", manifest)
	}
	sources := make(map[string]string)
	for _, v := range pod.Volumes {
		if v.Projected == nil {
			sources[v.Name] = v.HostPath.Path
			f.run(m, "mkdir -p "+v.HostPath.Path)
			continue
		}
		// The files of a projected volume are symbolic links in a directory that all may write.
		sources[v.Name] = "/projected"
		f.run(m, fmt.Sprintf("mkdir -m 1777 /projected && cd /projected && install -D -m %o -t ..data /secret /raftvip.conf && ln -s ..data/* .", v.Projected.Mode))
	}
	c := pod.Containers[0]
	line := fmt.Sprintf("podman run --detach --network host --uts host --security-opt no-new-privileges --read-only=%t --read-only-tmpfs=false --cap-drop %s --cap-add %s",
		c.Security.ReadOnly, strings.Join(c.Security.Capabilities.Drop, ","), strings.Join(c.Security.Capabilities.Add, ","))
	line += " --security-opt seccomp=unconfined" // a kubelet's default, but not Podman's
	for _, mount := range c.Mounts {
		line += fmt.Sprintf(" --mount type=bind,src=%s,dst=%s,ro=%t", sources[mount.Name], mount.Path, mount.ReadOnly)
	}
	f.run(m, "podman load --input "+imageFile+" && "+line+" "+c.Image)
	return func() { f.awaitProbes(m, c.Liveness, c.Readiness) }
}

func (f *fleet) awaitProbes(m *netlab.Machine, probes ...podProbe) {
	for _, p := range probes {
		f.eventually("the probe "+p.Get.Path, func() error {
			_, err := m.Must(f.ctx, "curl -fsS http://"+net.JoinHostPort(p.Get.Host, p.Get.Port)+p.Get.Path+" || { podman logs --latest; false; }")
			return err
		})
	}
}

// fakeAPIServer serves /readyz on a machine as kube-apiserver does, ready when the result is set.
func fakeAPIServer(t *testing.T, m *netlab.Machine) *atomic.Bool {
	t.Helper()
	ready := new(atomic.Bool)
	server := &httptest.Server{Config: &http.Server{
		ErrorLog: log.New(io.Discard, "", 0),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/readyz" || !ready.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}),
	}}
	must(t, m.Host.Do(func() (err error) {
		server.Listener, err = net.Listen("tcp", "127.0.0.1:6443")
		return err
	}))
	server.StartTLS()
	t.Cleanup(server.Close)
	return ready
}

// TestKubernetesGuideWithPodman follows the pods of docs/kubernetes.md with Podman in the kubelet's place. The address
// answers before an API server is ready, and later follows a ready one.
func TestKubernetesGuideWithPodman(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	f.withPodman()
	for _, file := range []string{"raftvip.conf", "static-pod.yaml", "daemonset.yaml"} {
		f.distribute(filepath.Join(repository, "deploy", "kubernetes", file), "/"+file)
	}
	f.distribute(binary(t), "/usr/sbin/raftvip")
	secret := pki.NewSecret()
	var ready []*atomic.Bool
	for _, m := range f.machines {
		must(t, m.WriteFile("/secret", secret.Text(), 0o600))
		ready = append(ready, fakeAPIServer(t, m))
	}
	const staticPod = "/etc/kubernetes/manifests/raftvip.yaml"

	f.guide("docs/kubernetes.md").from("## In pods").rest()
	// No pod is ready before all peers run.
	awaitProbes := []func(){f.runPod(f.machines[0], staticPod), f.runPod(f.machines[1], staticPod), f.runPod(f.machines[2], "/daemonset.yaml")}
	for i, m := range f.machines {
		awaitProbes[i]()
		if guard := f.waitVoters(m, "raftvip", 3).Guard; guard.Kind != "bpf-clsact" {
			t.Errorf("%s: guard %+v", m.Name, guard)
		}
	}
	f.waitOwner(documentedVIP, f.machines...)
	f.judgeP1()
	for _, i := range []int{2, 1} {
		ready[i].Store(true)
		f.waitOwner(documentedVIP, f.machines[i])
		ready[i].Store(false)
	}
}
