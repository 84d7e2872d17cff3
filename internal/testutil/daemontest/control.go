package daemontest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// ListenControl implements daemon.Network.
func (p *process) ListenControl(config.Raft, *slog.Logger) (net.Listener, error) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.control = newListener(&p.w.mu, &net.UnixAddr{Net: "unix"})
	p.control.onClose = func() { p.record("close control socket") }
	return p.control, nil
}

// ListenPage implements daemon.Network.
func (p *process) ListenPage(string) (net.Listener, error) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.page = newListener(&p.w.mu, &net.TCPAddr{})
	return p.page, nil
}

func (m *Machine) dialLocal(at func(*process) *listener) (net.Conn, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	here, there := net.Pipe()
	if m.process == nil || m.process.dead || !at(m.process).offer(there) {
		return nil, api.ErrNoDaemon
	}
	return here, nil
}

// DialContext connects to the control socket, whatever the address. It makes a Machine an api.Dialer.
func (m *Machine) DialContext(context.Context, string, string) (net.Conn, error) {
	return m.dialLocal(func(p *process) *listener { return p.control })
}

// roundTrip sends one request to a local listener of the daemon.
func (m *Machine) roundTrip(request *http.Request, at func(*process) *listener) (status int, body []byte, err error) {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) { return m.dialLocal(at) }}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response.StatusCode, body, err
}

// Call sends an operator's request to the control socket. The error of a refusal is a *state.Refusal.
func Call[Out, In any](m *Machine, path string, in In) (Out, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 45*time.Second) // as the commands do
	defer cancel()
	return CallContext[Out](ctx, m, path, in)
}

// CallContext is Call for a request that the operator may interrupt.
func CallContext[Out, In any](ctx context.Context, m *Machine, path string, in In) (out Out, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://raftvip"+path, bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	status, body, err := m.roundTrip(request, func(p *process) *listener { return p.control })
	if err != nil {
		return out, err
	}
	if status == http.StatusOK {
		return out, json.Unmarshal(body, &out)
	}
	var refusal state.Refusal
	if json.Unmarshal(body, &refusal) != nil || refusal.Message == "" {
		return out, fmt.Errorf("%s answers %s with status %d: %s", m.Name, path, status, body)
	}
	return out, &refusal
}

// Must is Call for a request that has to succeed.
func Must[Out, In any](m *Machine, path string, in In) Out {
	m.w.judge.Helper()
	out, err := Call[Out](m, path, in)
	if err != nil {
		m.w.judge.Fatalf("%s %+v on %s: %v", path, in, m.Name, err)
	}
	return out
}

// Status returns what "raftvip status --json" prints.
func (m *Machine) Status() api.Status {
	m.w.judge.Helper()
	return Must[api.Status](m, api.PathStatus, struct{}{})
}

// Reload replaces the configuration file and runs "raftvip reload".
func (m *Machine) Reload(file string) (api.ReloadResult, error) {
	m.WriteConfig(file)
	return Call[api.ReloadResult](m, api.PathReload, api.ReloadRequest{})
}

// Get sends a GET request to the control socket, for the metrics or the status page.
func (m *Machine) Get(path string) (status int, body string) {
	m.w.judge.Helper()
	return m.get(path, func(p *process) *listener { return p.control })
}

// GetPage sends a GET request to metrics_listen.
func (m *Machine) GetPage(path string) (status int, body string) {
	m.w.judge.Helper()
	return m.get(path, func(p *process) *listener { return p.page })
}

func (m *Machine) get(path string, at func(*process) *listener) (int, string) {
	m.w.judge.Helper()
	request, err := http.NewRequest(http.MethodGet, "http://raftvip"+path, nil)
	m.w.must(err)
	status, body, err := m.roundTrip(request, at)
	m.w.must(err)
	return status, string(body)
}

// AwaitHealthy waits until "raftvip status" says "healthy" on each of the machines.
func (w *World) AwaitHealthy(all ...*Machine) {
	w.judge.Helper()
	w.Await(Patience, func() error {
		for _, m := range all {
			st, err := Call[api.Status](m, api.PathStatus, struct{}{})
			if err != nil {
				return err
			}
			if st.Health.State != api.Healthy {
				return fmt.Errorf("%s says %+v", m.Name, st.Health)
			}
		}
		return nil
	})
}
