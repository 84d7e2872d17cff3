package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A browser is one tab of a headless Chromium in a lab. It is driven by the DevTools protocol over
// a pair of pipes, which need no way into the network namespace.
type browser struct {
	t        *testing.T
	proc     *netlab.Proc
	to, from *os.File
	answers  *bufio.Reader
	id       int
	session  string
}

// browserWithin bounds each step. It is long for the first start on a busy machine.
const browserWithin = 2 * time.Minute

type devtoolsParams = map[string]any

func startBrowser(t *testing.T, lab *netlab.Lab) *browser {
	t.Helper()
	stdin, to, err := os.Pipe()
	must(t, err)
	defer stdin.Close()
	from, stdout, err := os.Pipe()
	must(t, err)
	defer stdout.Close()
	home := filepath.Join(lab.Dir(), "chromium")
	b := &browser{t: t, to: to, from: from, answers: bufio.NewReader(from)}
	b.proc = get[*netlab.Proc](t)(lab.Client(0).Start(netlab.Cmd{Name: "chromium", Stdin: stdin, Stdout: stdout, Env: []string{"HOME=" + home}, Args: []string{
		"sh", "-c", `exec chromium "$@" 3<&0 4>&1 </dev/null >&2`, "sh", "--remote-debugging-pipe", "--user-data-dir=" + home,
		"--headless", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--no-first-run", "--no-proxy-server", "--no-startup-window",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions", "--disable-lcd-text", "--log-level=3",
		"--no-sandbox", // a lab needs root, as which Chromium does not start otherwise
	}}))
	t.Cleanup(func() {
		to.Close() // Chromium ends with its pipe
		from.Close()
		_, _ = b.proc.Wait(20 * time.Second) // or else with the lab
	})
	var tab struct{ TargetID, SessionID string }
	b.call("Target.createTarget", devtoolsParams{"url": "about:blank"}, &tab)
	b.call("Target.attachToTarget", devtoolsParams{"targetId": tab.TargetID, "flatten": true}, &tab)
	b.session = tab.SessionID
	b.call("Runtime.enable", nil, nil)
	return b
}

// call runs one command and reads its result, unless that is nil. An exception in the page's
// script fails the test.
func (b *browser) call(method string, params devtoolsParams, result any) {
	b.t.Helper()
	b.id++
	request := get[[]byte](b.t)(json.Marshal(struct {
		ID      int            `json:"id"`
		Method  string         `json:"method"`
		Params  devtoolsParams `json:"params,omitempty"`
		Session string         `json:"sessionId,omitempty"`
	}{b.id, method, params, b.session}))
	get[int](b.t)(b.to.Write(append(request, 0)))
	must(b.t, b.from.SetReadDeadline(time.Now().Add(browserWithin)))
	for {
		text, err := b.answers.ReadBytes(0)
		if err != nil {
			b.t.Fatalf("%s: %v\n%s", method, err, b.proc.Tail(2000))
		}
		var m struct {
			ID            int
			Method        string
			Result, Error json.RawMessage
		}
		must(b.t, json.Unmarshal(text[:len(text)-1], &m))
		if m.Error != nil && method == "Runtime.evaluate" {
			return // the page is being replaced: the result stays empty, and await asks again
		}
		if m.Error != nil || m.Method == "Runtime.exceptionThrown" {
			b.t.Fatalf("%s: %s", method, text)
		}
		if m.ID == b.id {
			if result != nil {
				must(b.t, json.Unmarshal(m.Result, result))
			}
			return
		}
	}
}

// eval returns the value of a JavaScript expression, nil if it throws.
func (b *browser) eval(expression string) any {
	b.t.Helper()
	var r struct{ Result struct{ Value any } }
	b.call("Runtime.evaluate", devtoolsParams{"expression": expression, "returnByValue": true}, &r)
	return r.Result.Value
}

// await waits until an expression is true.
func (b *browser) await(expression string) {
	b.t.Helper()
	netlab.MustWait(b.t, browserWithin, expression, func() error {
		if got := b.eval(expression); got != true {
			return fmt.Errorf("it is %v; the page says\n%v", got, b.eval("document.body.innerText"))
		}
		return nil
	})
}

// shows waits until the first element of a selector has all these texts.
func (b *browser) shows(selector string, texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.await(fmt.Sprintf("document.querySelector(%q).textContent.includes(%q)", selector, text))
	}
}

// emulate sets the width of the screen in CSS pixels, and the colour scheme.
func (b *browser) emulate(width int, scheme string) {
	b.t.Helper()
	b.call("Emulation.setDeviceMetricsOverride", devtoolsParams{"width": width, "height": 600, "deviceScaleFactor": 1, "mobile": false}, nil)
	b.call("Emulation.setEmulatedMedia", devtoolsParams{"features": []devtoolsParams{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
}

// screenshot writes the whole page as PNG.
func (b *browser) screenshot(path string) {
	b.t.Helper()
	var shot struct{ Data []byte }
	b.call("Page.captureScreenshot", devtoolsParams{"captureBeyondViewport": true}, &shot)
	must(b.t, os.WriteFile(path, shot.Data, 0o644))
}
