package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor/dialerr"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/diagnose"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/vipaddr"
)

// parseVIP reads ADDRESS[/LENGTH][@INTERFACE].
func parseVIP(text string) (prefix netip.Prefix, dev string, err error) {
	at, dev, named := strings.Cut(text, "@")
	bad := func() (netip.Prefix, string, error) {
		return netip.Prefix{}, "", usageError{fmt.Errorf("virtual address %q: must be ADDRESS[/LENGTH][@INTERFACE], such as 192.0.2.10/24@eth0", text)}
	}
	if named && dev == "" {
		return bad()
	}
	prefix, err = netip.ParsePrefix(at)
	if err != nil {
		ip, err := netip.ParseAddr(at)
		if err != nil || ip.Zone() != "" {
			return bad()
		}
		prefix = netip.PrefixFrom(ip, ip.BitLen())
	}
	return prefix, dev, nil
}

// parseNewVIP reads one that is to be added.
func parseNewVIP(text string) (prefix netip.Prefix, dev string, err error) {
	prefix, dev, err = parseVIP(text)
	if err == nil {
		if err := vipaddr.CheckLink(prefix, dev); err != nil {
			return prefix, dev, usageError{fmt.Errorf("virtual address %s: %w", prefix, err)}
		}
	}
	return prefix, dev, err
}

// nodeFlags are those that init and join share.
type nodeFlags struct {
	name, advertise string
	now             bool
	// untested makes join skip the test of connections to this node.
	untested bool
	// drained makes join ask to be admitted in that state.
	drained bool
}

func (n *nodeFlags) register(c *cobra.Command) {
	n.registerIdentity(c)
	c.Flags().BoolVar(&n.now, "now", false, "also enable and start the systemd service")
}

func (n *nodeFlags) registerIdentity(c *cobra.Command) {
	c.Flags().StringVar(&n.name, "name", "", "name of this `NODE` (default: node_id in the configuration file, else the host name)")
	c.Flags().StringVar(&n.advertise, "advertise", "", "`HOST[:PORT]` at which the other nodes reach this one")
}

// prepare opens the data directory and makes sure that it is nobody's.
func (n *nodeFlags) prepare(g *globals) (*store.DataDir, *config.Config, error) {
	c, _, err := g.settings().LoadConfig()
	if err != nil {
		return nil, nil, err
	}
	n.name = cmp.Or(n.name, c.Raft.NodeID)
	if err := state.CheckName(n.name); err != nil {
		return nil, nil, usageError{err}
	}
	data, err := store.OpenDataDir(c.Raft.DataDir)
	if err != nil {
		if errors.Is(err, store.ErrDataDirInUse) {
			err = api.WithHint(fmt.Errorf("raftvip already runs on this machine: %w", err), alreadyANode)
		}
		return nil, nil, err
	}
	switch old, err := data.Identity(); {
	case err == nil:
		data.Close()
		return nil, nil, otherCluster(&store.OtherClusterError{Path: data.Path(), Existing: old})
	case !errors.Is(err, store.ErrEmptyDataDir):
		data.Close()
		return nil, nil, err
	}
	return data, c, nil
}

// ownPort refuses to make a node whose daemon could not listen, as something else does.
func ownPort(id store.Identity, c *config.Config) error {
	listen := advertise.Listen(id, c)
	ln, err := net.Listen("tcp", listen)
	if err == nil {
		return ln.Close()
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		return api.WithHint(&cluster.PortInUseError{Address: listen, Err: err}, "find the process that uses the port: ss -ltnp; or choose another port with listen in the raft block")
	}
	return nil // an address that is not there yet may come
}

const alreadyANode = `this machine is already a node: see "raftvip status"; to start again, run: raftvip reset`

// refuseOwnToken keeps a member from being told to reset, because its operator has pasted the line into the wrong terminal.
// prepare reports all that cannot be read here.
func refuseOwnToken(g *globals, token pki.Token) error {
	c, _, err := g.settings().LoadConfig()
	if err != nil {
		return nil
	}
	id, secret, _, err := store.PeekDataDir(c.Raft.DataDir)
	if err != nil || datafiles.HasLeft(c.Raft.DataDir, id.NodeID) {
		return nil
	}
	authority, err := pki.NewAuthority(secret)
	if err != nil || authority.Pin() != token.Pin {
		return nil
	}
	otherwise := `if this machine is a copy of a node, or does not work, "raftvip status" says what to do`
	if !id.HasLog {
		otherwise = "this node's daemon has never run; to start it, run: systemctl enable --now raftvip"
	}
	return api.WithHint(fmt.Errorf("this machine is already node %s of the cluster that made this token", id.Name),
		"paste the line on the machine that is to join; "+otherwise)
}

func otherCluster(err *store.OtherClusterError) error {
	switch {
	case datafiles.HasLeft(err.Path, err.Existing.NodeID):
		return api.WithHint(err, leftHint)
	case !err.Existing.HasLog:
		return api.WithHint(err, "this node is set up, but its daemon has never run (raftvip reset discards it); to start it, run: systemctl enable --now raftvip")
	}
	return api.WithHint(err, alreadyANode)
}

func initCommand(g *globals) *cobra.Command {
	var n nodeFlags
	var follow followFlags
	var vips []string
	var force bool
	var ttl time.Duration
	var uses int
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster with this node as its first member",
		Long: `Create a cluster: write its secret, this node's identity and a join token to the data
directory. The cluster starts when the daemon runs. Virtual addresses come from --vip
and from the configuration file, if there is one.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return initCluster(cmd, g, &n, vips, &follow, force, ttl, uses)
		},
	}
	n.register(c)
	c.Flags().StringArrayVar(&vips, "vip", nil, "virtual `ADDRESS[/LENGTH][@INTERFACE]`; may be repeated")
	follow.register(c)
	c.Flags().BoolVar(&force, "force", false, "use the virtual addresses even if another machine answers for them or the cloud fails its test, and a service that is not installed")
	c.Flags().DurationVar(&ttl, "token-ttl", time.Hour, "how long the printed join token is valid")
	c.Flags().Lookup("token-ttl").DefValue = display.Duration(ttl)
	c.Flags().IntVar(&uses, "token-uses", 2, "how many nodes can join with the printed token")
	return c
}

func initCluster(cmd *cobra.Command, g *globals, n *nodeFlags, vips []string, follow *followFlags, force bool, ttl time.Duration, uses int) error {
	if ttl <= 0 || ttl > commands.MaxTokenTTL || uses < 1 || uses > commands.MaxTokenUses {
		return usageError{fmt.Errorf("--token-ttl must be more than 0 and at most %s, and --token-uses must be 1 to %d", display.Duration(commands.MaxTokenTTL), commands.MaxTokenUses)}
	}
	seed, addrs, err := seedOf(vips)
	if err != nil {
		return err
	}
	if err := follow.parse(); err != nil {
		return err
	}
	data, c, err := n.prepare(g)
	if err != nil {
		return err
	}
	defer data.Close()
	if _, err := preflight.LoadTLS(c.Raft.TLS, n.name); err != nil {
		return err
	}
	caveats, err := follow.try(cmd.Context(), service.Systemd{}, c, n.name, force)
	if err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	probes := append([]state.Address{}, seed...)
	var spoken []string // the addresses of instances that speak VRRP, which a master may have
	given := slices.Clone(addrs)
	for _, in := range c.Instances {
		if replacesSeed := len(seed) > 0 && in.Name == config.DefaultInstance && len(in.Addresses) > 0; replacesSeed {
			return usageError{fmt.Errorf("%s: vrrp_instance %s has addresses, so --vip cannot add any; list them all there, or rename that instance", in.Pos, in.Name)}
		}
		for _, a := range in.Addresses {
			if slices.Contains(given, a.Prefix.Addr()) {
				return usageError{fmt.Errorf("--vip %s: the address is also in the configuration file; omit it here", a.Prefix.Addr())}
			}
			if in.VRRP == nil {
				probes = append(probes, state.Address{Prefix: a.Prefix, Dev: cmp.Or(a.Dev, in.Interface)})
			} else {
				spoken = append(spoken, fmt.Sprintf("%s (%s, vrrp %s)", a.Prefix, in.Name, in.VRRP.Mode))
			}
			addrs = append(addrs, a.Prefix.Addr())
		}
	}
	instances := append(placement.InstancesOf(c), placement.DefaultInstance(seed))
	warnings, err := follow.tryNetwork(cmd, c, n.name, instances, probes, force)
	if err != nil {
		return withMigrateHint(err, probes)
	}
	secret := pki.NewSecret()
	if c.Raft.SecretFile != "" {
		secret, err = preflight.ReadSecretFile(c.Raft.SecretFile)
		if err != nil {
			return err
		}
	}
	token, record, err := commands.NewToken(secret, ttl, uses)
	if err != nil {
		return err
	}
	id := store.Identity{
		ClusterID: secret.ClusterID(), NodeID: store.NewNodeID(n.name), Name: n.name,
		Advertise: n.advertise, Local: advertise.Local(advertise.Linux{}, n.advertise), Witness: c.Raft.Witness, Origin: store.OriginInit,
	}
	id.Chosen, err = advertise.Address(advertise.Linux{}, id, c, nil, addrs)
	if err != nil {
		return err
	}
	if err := ownPort(id, c); err != nil {
		warnings = append(warnings, err.Error()+"; "+hintOf(err))
	}
	page := settings.Node{Cluster: follow.settings, File: c}.PageWarnings(id.Name, id.Chosen)
	warnings = slices.Concat(warnings, caveats, page, follow.trySockets(c, n.name, instances), closedPortWarnings(id.Chosen))
	s := store.InitialState{Tokens: []state.TokenRecord{record}, Services: follow.services, Settings: follow.settings}
	if len(seed) > 0 {
		s.Instances = []state.Instance{placement.DefaultInstance(seed)}
	}
	if err := data.Create(id, secret, store.Cache{}, &s); err != nil {
		return err
	}
	noteDataDir(cmd.ErrOrStderr(), data.Path())
	fmt.Fprintf(out, "cluster %s: first node %s at %s, data in %s\n", id.ClusterID, id.Name, id.Chosen, data.Path())
	for _, a := range probes {
		fmt.Fprintf(out, "virtual address %s\n", a.Prefix)
	}
	follow.print(out, c)
	printLines(out, "virtual address ", spoken)
	if !config.HasWork(instances) && len(spoken) == 0 {
		fmt.Fprintln(out, "no virtual address yet; add one with: raftvip vip add 192.0.2.10/24@eth0")
	}
	join := commands.JoinCommand(id.Chosen, token.Text())
	if n.now {
		join += " --now"
	} else {
		fmt.Fprintf(out, "\nStart it here:\n\n    raftvip run            (or: systemctl enable --now raftvip)\n")
	}
	fmt.Fprintf(out, "\nThen, within %s, on up to %s:\n\n    %s\n\n", display.Duration(ttl), display.Count(uses, "other node"), join)
	printLines(cmd.ErrOrStderr(), "warning: ", warnings)
	if !id.Witness {
		g.warnOfNextBoot(cmd.Context(), cmd.ErrOrStderr(), addrs)
	}
	return n.startService(cmd.Context(), g, data, out, cmd.ErrOrStderr())
}

// withMigrateHint replaces the hint of a refused init if this machine's keepalived manages one of the addresses.
func withMigrateHint(err error, wanted []state.Address) error {
	var addrs []netip.Addr
	for _, a := range wanted {
		addrs = append(addrs, a.Prefix.Addr())
	}
	if rival, _ := keepalived.Rival(findKeepalived(), addrs); rival != "" {
		return api.WithHint(err, rival+"; to replace it while clients use the address, begin on its backup, and run: raftvip migrate --dry-run")
	}
	refusal, refused := errors.AsType[*state.Refusal](err)
	if w, found := keepalived.Unprivileged(keepalived.FindUnprivileged()); found && refused && refusal.Code == state.CodeAddressInUse {
		return api.WithHint(err, w.Text+"; if it manages this address, "+w.Fix)
	}
	return err
}

// warnOfNextBoot warns of a stopped keepalived that will start with one of the addresses. migrate blocks that keepalived itself.
func (g *globals) warnOfNextBoot(ctx context.Context, talk io.Writer, addrs []netip.Addr) {
	if !g.systemd || g.stage != "" {
		return
	}
	for _, w := range (diagnose.Linux{}).KeepalivedAtNextBoot(ctx, addrs) {
		fmt.Fprintf(talk, "warning: %s\nhint: %s\n", w.Text, w.Fix)
	}
}

// seedOf reads the addresses of --vip.
func seedOf(vips []string) (seed []state.Address, addrs []netip.Addr, err error) {
	for _, text := range vips {
		prefix, dev, err := parseNewVIP(text)
		if err != nil {
			return seed, nil, err
		}
		if slices.Contains(addrs, prefix.Addr()) {
			return seed, nil, usageError{fmt.Errorf("--vip %s: the address is given twice", prefix.Addr())}
		}
		seed = append(seed, state.Address{Prefix: prefix, Dev: dev})
		addrs = append(addrs, prefix.Addr())
	}
	return seed, addrs, nil
}

// tokenFlags say where a join token comes from.
type tokenFlags struct{ file, text string }

// maxTokenFile is far more than a token has.
const maxTokenFile = 4096

func (f *tokenFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.file, "token-file", "", "read the join token from `FILE`; - is standard input (default: RAFTVIP_TOKEN)")
	c.Flags().StringVar(&f.text, "token", "", "the join `TOKEN` itself; other users of this machine can see it in the process list")
}

// read returns the token that a command was given.
func (f *tokenFlags) read(command string, stdin io.Reader) (string, error) {
	switch {
	case f.file != "" && f.text != "":
		return "", usageError{fmt.Errorf("%s: --token and --token-file cannot be used together", command)}
	case f.text != "":
		return f.text, nil
	case f.file == "":
		if text := os.Getenv("RAFTVIP_TOKEN"); text != "" {
			return text, nil
		}
		return "", usageError{fmt.Errorf("%s: --token-file is missing (or --token, or RAFTVIP_TOKEN)", command)}
	case f.file != "-":
		file, err := os.Open(f.file)
		if err != nil {
			return "", fmt.Errorf("read token: %w", err)
		}
		defer file.Close()
		stdin = file
	}
	b, err := io.ReadAll(io.LimitReader(stdin, maxTokenFile))
	if err != nil {
		return "", fmt.Errorf("read token: %w", err)
	}
	if len(bytes.TrimSpace(b)) == 0 {
		name := f.file
		if name == "-" {
			name = "standard input"
		}
		return "", api.WithHint(fmt.Errorf("read token: %s is empty", name), `create a token on a member with "raftvip token create"`)
	}
	return string(b), nil
}

func joinCommand(g *globals) *cobra.Command {
	var n nodeFlags
	var from tokenFlags
	var witness, replace bool
	c := &cobra.Command{
		Use:   "join HOST[:PORT] --token-file FILE",
		Short: "Make this node a member of a running cluster",
		Long: `Join a cluster by presenting a join token to any running member. The command tests the
port in both directions and prepares the data directory; the node votes when its daemon runs.

The token is read from a file, or from standard input if FILE is "-". With --token,
every user of the machine can see it while the command runs.

A witness votes but never owns an address. A pair survives a failure without one; with
one, two nodes can never answer at once.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return api.WithHint(errors.New("the address of a member is missing"), `"raftvip token create" on a member prints the whole line; add --replace there to replace a node`)
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return join(cmd, g, &n, args[0], from, witness, replace)
		},
	}
	n.register(c)
	from.register(c)
	c.Flags().BoolVar(&n.untested, "no-port-test", false, "join without testing connections to this node, or its access to the cloud")
	c.Flags().BoolVar(&witness, "witness", false, "vote, but never own an address")
	c.Flags().BoolVar(&replace, "replace", false, "replace a dead member of the same name; it must be off for good")
	return c
}

func join(cmd *cobra.Command, g *globals, n *nodeFlags, host string, from tokenFlags, witness, replace bool) error {
	tokenText, err := from.read("join", cmd.InOrStdin())
	if err != nil {
		return err
	}
	token, err := pki.ParseToken(tokenText)
	if err != nil {
		return api.WithHint(err, `copy the whole token as "raftvip init" or "raftvip token create" printed it`)
	}
	address := advertise.WithPort(host)
	if err := state.CheckAddress(address); err != nil {
		return usageError{fmt.Errorf("join: %w", err)}
	}
	if err := refuseOwnToken(g, token); err != nil {
		return err
	}
	data, c, err := n.prepare(g)
	if err != nil {
		return err
	}
	defer data.Close()
	external, err := preflight.LoadTLS(c.Raft.TLS, n.name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second)
	defer cancel()
	fmt.Fprintf(cmd.ErrOrStderr(), "asking %s to admit %s ...\n", address, n.name)
	if replace {
		fmt.Fprintf(cmd.ErrOrStderr(), "a member of that name is replaced only after it has been silent for %s\n", cluster.LostAfter)
	}
	id := store.Identity{
		NodeID: store.NewNodeID(n.name), Name: n.name, Advertise: n.advertise, Local: advertise.Local(advertise.Linux{}, n.advertise),
		Witness: witness || c.Raft.Witness, Origin: store.OriginJoin,
	}
	id.Chosen, err = advertise.Address(advertise.Linux{}, id, c, []string{address}, placement.FileAddresses(c))
	test := portTest{listen: advertise.Listen(id, c), own: id.Chosen, member: address, talk: cmd.ErrOrStderr()}
	if err := cmp.Or(test.outward(ctx), ownPort(id, c), err); err != nil {
		return err // the token is still unused
	}
	var got, tested cluster.JoinAnswer
	var secret pki.Secret
	req := cluster.JoinRequest{NodeID: id.NodeID, Name: id.Name, Witness: id.Witness, Replace: replace, Drained: n.drained}
	send := func(own string, testOnly bool) error {
		return waitOut(cmd.Context(), cmd.ErrOrStderr(), func(ctx context.Context) (err error) {
			req.Address, req.Clock, req.TestOnly = own, time.Now(), testOnly
			got, secret, err = cluster.Join(ctx, address, token, external, req)
			return err
		})
	}
	err = waiting(cmd.ErrOrStderr(), func() error {
		if !n.untested {
			if err := test.inward(func() error { return send(id.Chosen, true) }); err != nil {
				return err
			}
		}
		tested = got
		if err := test.advertised(cmd.Context(), tested.Nodes, c.Raft.Peers, func(ctx context.Context, member string) error {
			probe := req
			probe.Clock = time.Now()
			_, _, err := cluster.Join(ctx, member, token, external, probe)
			return err
		}); err != nil {
			return err
		}
		id.Chosen = preferMembersLAN(id, c, tested.Nodes, test, func(own string) error { return send(own, true) })
		if !id.Witness {
			found, err := tryCloud(cmd.Context(), preflight.CloudTrial{Cloud: tested.Cloud, File: c, Instances: tested.Instances}, n.name, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			printLines(cmd.ErrOrStderr(), "warning: ", found.Losses) // the cluster has the address already, and needs its standby
		}
		return send(id.Chosen, false)
	})
	switch {
	case errors.Is(err, cluster.ErrOtherToken):
		return api.WithHint(err, fmt.Sprintf("create a token on a member of that cluster: raftvip token create (on %s)", host))
	case errors.Is(err, pki.ErrClock):
		return api.WithHint(err, "synchronise both clocks with NTP, then join again")
	case dialerr.CauseOf(err) == dialerr.Silent && api.HintOf(err) == "": // Reach has connected
		return api.WithHint(err, dialerr.Stalled.Advice(address))
	case err != nil:
		return err
	}
	id.ClusterID, id.Epoch = got.ClusterID, got.Epoch
	cache := store.Cache{Heartbeat: got.Heartbeat}
	voters := len(got.Nodes)
	for _, m := range got.Nodes {
		if m.ID != id.NodeID {
			cache.Addresses = append(cache.Addresses, m.Address)
		}
	}
	if err := data.Create(id, secret, cache, nil); err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	noteDataDir(cmd.ErrOrStderr(), data.Path())
	fmt.Fprintf(out, "%s is admitted to cluster %s at %s; data in %s\n", id.Name, id.ClusterID, id.Chosen, data.Path())
	if !n.now {
		fmt.Fprintf(out, "\nStart it:\n\n    raftvip run            (or: systemctl enable --now raftvip)\n\n")
	}
	if !id.Witness {
		fmt.Fprint(cmd.ErrOrStderr(), offerKeepalivedFile(os.DirFS("/"), c, n.now))
		known := state.State{Instances: tested.Instances}
		g.warnOfNextBoot(cmd.Context(), cmd.ErrOrStderr(), append(known.VirtualAddresses(), placement.FileAddresses(c)...))
	}
	warnOfLayout(cmd.ErrOrStderr(), id, c, got)
	paired := voters == 2 && !slices.ContainsFunc(got.Nodes, func(m state.NodeRecord) bool { return m.Witness })
	if text := commands.SurvivalWarning(voters); text != "" && !paired {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", text)
	}
	err = n.startService(cmd.Context(), g, data, out, cmd.ErrOrStderr())
	switch {
	case err != nil:
	case n.now && paired:
		err = reportPair(cmd.Context(), g, out, cmd.ErrOrStderr(), routedAfterJoin)
	case n.now:
		err = reportVerdict(cmd.Context(), g, out)
	case paired:
		fmt.Fprintln(out, newPair)
	}
	return err
}
