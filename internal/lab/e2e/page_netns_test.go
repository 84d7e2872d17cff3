package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// envScreenshots names the folder to which TestStatusPageFollowsAFailover writes the pictures of docs/img.
const envScreenshots = "RAFTVIP_SCREENSHOTS"

// TestStatusPageFollowsAFailover follows a cluster through a failover in a real browser.
func TestStatusPageFollowsAFailover(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	c := newObserved(t, setup{serial: true}, "")
	lb2, lb3 := c.Nodes[1], c.Nodes[2]
	b := startBrowser(t, c.Lab)
	b.open(lb2)
	b.shows("h1", "healthy", "lb1 serves 10.99.0.100")
	b.shows("#groups", "10.99.0.100/24", "on lb1")
	b.shows("#nodes", "108 = 102 + 6 chk_haproxy", "script chk_haproxy", "announcer probe lb", "delivers here")
	checkMaintenance(t, c, b)
	b.eval(`getSelection().selectAllChildren(document.querySelector("#groups code"))`)

	for _, n := range c.Nodes {
		serveName(t, n.Host, n.Name)
	}
	get[string](t)(askName(get[net.Conn](t)(dialName(t, c.Lab.Client(0), vip4))))
	transferWhenEligible(t, lb3)
	b.shows("h1", "lb3 serves")
	b.shows("#nodes", "0 draining, 0 finished, 0 reset, 1 tickled") // an instance with an announcer sends no resets
	get[string](t)(lb3.WriteFile("down", ""))
	b.shows("#nodes", "chk_haproxy is failing, would add 6")
	b.shows("h1", "lb1 serves")
	must(t, os.Remove(filepath.Join(lb3.Dir, "down")))
	b.shows("#nodes", "106 = 100 + 6 chk_haproxy")
	b.await(`getSelection().toString() === "10.99.0.100/24"`) // it has outlived all updates
	b.eval(`getSelection().empty()`)
	checkTimeline(t, c, b)
	b.shows("h1", "healthy")
	light := b.look("healthy", "light", 1100)

	// The service is dead everywhere, and nothing moves.
	for _, n := range slices.Backward(c.Nodes) {
		get[string](t)(n.WriteFile("down", ""))
		b.await(fmt.Sprintf(`latest.status.nodes.find((n) => n.name === %q).checks[0].degraded`, n.Name))
	}
	b.shows("#banner.warn h1", "degraded", "script chk_haproxy fails on the owner lb1")
	b.look("phone", "light", 375)
	b.look("degraded", "light", 1100)
	for _, n := range c.Nodes {
		must(t, os.Remove(filepath.Join(n.Dir, "down")))
		b.await(fmt.Sprintf(`!latest.status.nodes.find((n) => n.name === %q).checks[0].degraded`, n.Name))
	}

	b.shows("#history", shownFailover(t, c, b).Reason)
	b.shows("#timeline", "lb1 from", "lb2 from", "gap: ")
	b.shows("#nodes", "silent")
	b.shows("#banner.warn h1", "survives no further loss")
	b.shows("#banner.warn h1", "lb2 serves 10.99.0.100")
	b.shows("#banner .hint", "start lb1")
	b.await(`!document.querySelector("#banner .step")`) // a replacement is no first step
	if dark := b.look("dark", "dark", 1100); dark == light {
		t.Errorf("both schemes have the background %v", dark)
	}

	run(t, lb2, "drain", "lb3", "--force")
	run(t, lb2, "drain", "lb2", "--force")
	b.shows("#banner.bad h1", "outage", "no node serves 10.99.0.100")
	b.await(`document.querySelector("#fix code")?.textContent === "raftvip undrain lb2"`)
	b.await(`document.body.innerText.split("no node serves 10.99.0.100").length === 2`)
	b.await(`!latest.history.at(-1).to && Date.parse(latest.now) - Date.parse(latest.history.at(-1).at) > 2 * LONG_GAP_MS`)
	b.look("outage", "light", 1100)
	checkAccessible(t, b)
	run(t, lb2, "undrain", "lb2")
	b.shows("#groups", "on lb2")
	run(t, lb2, "undrain", "lb3")

	// What another machine says is text, whatever it looks like.
	const markup = "<img src=x>"
	netlab.MustWait(t, time.Minute, "a transfer", func() error {
		return api.NewClient(lb2.Socket).Call(t.Context(), api.PathTransfer, api.TransferRequest{Node: "lb3", Reason: markup}, new(api.TransferResult))
	})
	b.shows("#history", markup)
	b.await(`performance.getEntriesByType("resource").every((r) => r.name.startsWith(location.origin))`)

	// A frozen daemon closes no connection.
	must(t, lb2.Daemon().Stop())
	b.shows("h1", "no answer from lb2")
	must(t, lb2.Daemon().Cont())
	b.shows("#live", "live")
}

// checkMaintenance drains both standbys, and then lets the service of the owner lb1 fail.
func checkMaintenance(t *testing.T, c *Cluster, b *browser) {
	t.Helper()
	lb1 := c.Nodes[0]
	run(t, lb1, "drain", "lb2")
	run(t, lb1, "drain", "lb3")
	b.shows("#banner.warn h1", "maintenance: lb2 has been drained since", "no failover is possible meanwhile")
	b.await(`document.querySelector("#fix code")?.textContent === "raftvip undrain lb2" && !$("causes").textContent`)
	b.shows("#nodes", "Drained since")
	b.look("maintenance", "light", 1100)

	run(t, lb1, "set", "--force", "--check", "tcp://127.0.0.1:1")
	b.shows("#banner.bad h1", "outage", "fails on the owner lb1")
	b.shows("#groups .addresses .bad", "outage on lb1")
	b.shows("#groups", "Last move: ") // and not the start of the outage
	b.look("service-outage", "light", 1100)
	run(t, lb1, "set", "--check", "off")
	run(t, lb1, "undrain", "lb2")
	run(t, lb1, "undrain", "lb3")
	b.shows("h1", "healthy")
}

// shownFailover kills the owner lb1, and demands that the open page names lb2 without a reload. A
// reload would lose the observer that sets shownAt.
func shownFailover(t *testing.T, c *Cluster, b *browser) api.Move {
	t.Helper()
	lb1, lb2 := c.Nodes[0], c.Nodes[1]
	b.shows("h1", "lb1 serves")
	lastMove(t, c, lb1)
	b.eval(`new MutationObserver(() => { if ($("groups").textContent.includes("on lb2")) window.shownAt ??= Date.now() })
		.observe($("groups"), {childList: true, subtree: true})`)
	must(t, lb1.Kill())
	b.await("window.shownAt > 0")
	move := lastMove(t, c, lb2)
	t.Logf("the page showed the new owner after %v", time.UnixMilli(int64(b.eval("window.shownAt").(float64))).Sub(move.At))
	return move
}

// TestStatusPageOfOtherNodes: several groups, a lost quorum, and a node without a cluster.
func TestStatusPageOfOtherNodes(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	c := newCluster(t, setup{nodes: 3, unprobed: true, serial: true})
	const instance = "vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\n%s\nvirtual_ipaddress {\n10.99.0.%[2]d/24\n}\n}\n"
	n1, n2, alone := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	c.Nodes = c.Nodes[:2]
	for i, n := range c.Nodes {
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", "raft {\nownership separate\ntiebreak off\nheartbeat_timeout 1s\nmetrics_listen :7356\n}\n"+
			fmt.Sprintf(instance, "web", 100, fmt.Sprint("priority ", 110-20*i))+fmt.Sprintf(instance, "mail", 101, fmt.Sprint("priority ", 90+20*i))))
	}
	alone.Config = get[string](t)(alone.WriteFile("raftvip.conf", "raft {\nmetrics_listen :7356\n}\n"+fmt.Sprintf(instance, "plain", 102, "vrrp only")))
	must(t, alone.Start())
	must(t, c.Begin(bounded(t, time.Minute)))
	get[map[string]*Node](t)(c.WaitOwners(bounded(t, time.Minute), 2, map[string]string{"web": n1.Name, "mail": n2.Name}))

	b := startBrowser(t, c.Lab)
	b.open(n1)
	b.shows("h1", "degraded")
	b.shows("#groups", "on n1", "on n2")
	b.shows("#groups", "web", "mail", "110")
	b.await(`document.querySelectorAll("#timeline > b").length === 2`)
	must(t, n2.Kill())
	b.shows("h1", "no node serves", "no quorum")
	b.shows("#timeline", "no owner is known since")
	b.await(`document.querySelector("#banner").className === "bad"`)

	b.open(alone)
	b.shows("#groups", "VRRP master", "10.99.0.102/24", "interface eth0")
	b.shows("[aria-label=Warnings] #warnings", "two nodes may answer at once")
}

// open loads the page of a node, as soon as the node serves it.
func (b *browser) open(n *Node) {
	b.t.Helper()
	netlab.MustWait(b.t, time.Minute, "the listener of "+n.Name, func() error {
		_, err := httpGet(b.proc.Host(), listenerOf(n), http.StatusOK)
		return err
	})
	b.call("Page.navigate", devtoolsParams{"url": "http://" + listenerOf(n)}, nil)
}

// legible is true if all text has the contrast of WCAG 2, 1.4.3, against what is behind it.
const legible = `(() => {
	const luminance = (colour) => colour.match(/[\d.]+/g).slice(0, 3).map((c) => c / 255)
		.map((c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4))
		.reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0.05);
	const behind = (e) => getComputedStyle(e).backgroundColor === "rgba(0, 0, 0, 0)" ? behind(e.parentElement) : getComputedStyle(e).backgroundColor;
	return [...document.querySelectorAll("body :not(:empty)")].every((e) => {
		const ratio = luminance(getComputedStyle(e).color) / luminance(behind(e));
		return Math.max(ratio, 1 / ratio) >= 4.5;
	});
})()`

// look checks that the page fits a width and is legible, and returns its background colour.
func (b *browser) look(name, scheme string, width int) string {
	b.t.Helper()
	b.emulate(width, scheme)
	b.await(fmt.Sprintf(`(showHistory(), document.documentElement.scrollWidth === %d && matchMedia("(prefers-color-scheme: %s)").matches)`, width, scheme))
	b.await(legible)
	if dir := os.Getenv(envScreenshots); dir != "" {
		b.screenshot(filepath.Join(dir, "status-"+name+".png"))
	}
	return fmt.Sprint(b.eval("getComputedStyle(document.body).backgroundColor"))
}

// checkTimeline deletes an address and brings it back, which changes no owner. Then it has the page
// draw ten minutes with a short and a long gap.
func checkTimeline(t *testing.T, c *Cluster, b *browser) {
	t.Helper()
	const removed = "10.99.0.100 was removed from the cluster"
	run(t, c.Nodes[0], "vip", "del", vip4.String(), "--force")
	b.shows("#history", removed)
	run(t, c.Nodes[0], "reload", "--force")
	b.shows("#timeline", removed)
	b.await(`(() => {
		const move = (second, to, gap) => ({ group: "g", at: new Date(1000 * second).toISOString(), from: "x", to, gap_seconds: gap, gap_least_seconds: gap });
		const name = "balancer-frankfurt-2", moves = [move(0, "a", 0), move(100, name, 0.004), move(147, "a", 46)];
		patch($("timeline"), timeline([{ name: "g", owner: "a" }], moves, [], 0, 600000));
		const all = (selector) => [...document.querySelectorAll("#timeline " + selector)], width = (e) => e.getBoundingClientRect().width;
		const [short, long] = all(".gap"), label = all("span").find((e) => e.textContent === name);
		return width(short) < 0.1 && Math.abs(width(long) / width(long.parentNode) - 46 / 600) < 0.001 &&
			all("text.bad").map((e) => e.textContent).join() === "46 s" && all(".tick").length > 1 && label.scrollWidth <= label.clientWidth;
	})()`)
}

// checkAccessible looks at what a screen reader is given, and walks the page by keyboard.
func checkAccessible(t *testing.T, b *browser) {
	t.Helper()
	var tree struct {
		Nodes []struct{ Role, Name struct{ Value string } }
	}
	b.call("Accessibility.getFullAXTree", nil, &tree)
	var have []string
	for _, n := range tree.Nodes {
		have = append(have, n.Role.Value+":"+n.Name.Value)
	}
	for _, want := range []string{"status:", "main:", "heading:lb3", "region:ADDRESSES", "columnheader:Reason", "link:Metrics"} {
		if !slices.Contains(have, want) {
			t.Errorf("a screen reader gets no %s in %q", want, have)
		}
	}
	tabTo := func(next string) {
		b.call("Input.dispatchKeyEvent", devtoolsParams{"type": "keyDown", "key": "Tab", "windowsVirtualKeyCode": 9}, nil)
		b.await(fmt.Sprintf("document.activeElement.matches(%q)", next))
	}
	b.eval(`document.querySelector("#range").focus()`)
	tabTo("#moves")
	tabTo("#history summary")
	b.eval(`[...document.querySelectorAll("#history summary")].at(-1).focus()`)
	tabTo("footer a")
}
