// Package server implements the run and recover commands. It turns flags into a
// node's configuration, and serves the node over HTTP until it shuts down.
package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/transport"
)

const (
	// ShutdownTimeout bounds a graceful shutdown. A leadership transfer takes at most one election.
	// Service managers usually kill after 10 s or more, and a killed node loses no data.
	ShutdownTimeout = 8 * time.Second

	// firstReminder delays the first "no leader" warning beyond a normal first election.
	firstReminder = 5 * time.Second

	// nextReminder is short enough to keep a recent warning on screen. The interval then doubles up
	// to reminderPauseMax, which keeps the log small.
	nextReminder     = 30 * time.Second
	reminderPauseMax = 15 * time.Minute

	// headerTimeout closes connections that send no request.
	headerTimeout = 5 * time.Second

	// bodyTimeout bounds a request body that no handler reads. The server drains such a body before
	// it sends an error response.
	bodyTimeout = 10 * time.Second

	// idleTimeout keeps the connection of a client that polls once a minute.
	idleTimeout = 2 * time.Minute

	// maxHeaderBytes fits the longest path plus a query. 64 keys of 1 KiB are 192 KiB when fully
	// percent-encoded.
	maxHeaderBytes = 512 << 10
)

// NewRunCommand returns the run command.
func NewRunCommand() *cobra.Command {
	var config runConfig
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run a node",
		Long: `run starts a node and serves the tree over HTTP. On SIGTERM, SIGINT or SIGHUP
it transfers leadership and exits with status 0. To bootstrap a cluster,
start every node with the same --peers, in any order. Use the same command
for every restart. Changing --peers does not change a cluster: add nodes
with --join. A node that is not in --peers joins through them, if it has the
join token and its own --advertise address.

With --dev, run needs no other flag. It starts a single node without a peer
port, whose data is lost at exit unless --data is set.

With --mirror, run needs only --join and credentials. A mirror has the whole
tree in memory and serves the whole API, but is not a member: it has no vote,
data directory or peer port, and can be killed at any time.

run prints one line when the node knows a leader and has caught up. Every
flag can also be set by an environment variable (--snapshot-age is
GSTATE_SNAPSHOT_AGE) or in a config file (--config). Flags override the
environment, which overrides the file.

Without --certs, the node uses no TLS, accepts only loopback addresses, and
gives every local client full access. With --certs, all ports use TLS: nodes
authenticate each other, and clients need a certificate or a token listed in
--policy.

A config file is JSON or YAML, and its keys are flag names. This is the
cluster.json used in the examples:

` + settingsExample,
		Example: `  # a single node for development
  node run --dev

  # a one-node cluster
  node run --id solo --data ./solo --peers solo=127.0.0.1:7000

  # nodes a and b of a three-node cluster on one machine
  node run --id a --data ./a --http 127.0.0.1:8001 \
    --peers a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003
  node run --id b --data ./b --http 127.0.0.1:8002 \
    --peers a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003

  # node c, with the config file above
  GSTATE_ID=c node run --config cluster.json

  # a fourth node; all nodes need the same GSTATE_JOIN_TOKEN
  node run --id d --data ./d --http 127.0.0.1:8004 \
    --join 127.0.0.1:7001 --advertise 127.0.0.1:7004

  # a mirror; it and the members need the same GSTATE_MIRROR_TOKEN
  node run --mirror --join 127.0.0.1:7001 --http 127.0.0.1:8005`,
		Args: cli.Arguments(),
	}
	settings := config.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := config.fill(cmd, settings); err != nil {
			return err
		}
		config.limitMemory()
		ctx, cancel := context.WithCancel(cmd.Context())
		defer cancel()
		if config.untilInputEnds {
			config.partition = newPartitionNetwork(nil)
			// The read cannot be canceled, so this goroutine runs until EOF or process exit.
			go func() {
				defer cancel()
				config.partition.readCommands(cmd.InOrStdin())
			}()
		}
		return serve(ctx, &config, cmd.OutOrStdout(), cmd.ErrOrStderr())
	}
	if err := cmd.Flags().MarkHidden("until-input-ends"); err != nil {
		panic(err) // register has just added it
	}
	return cmd
}

// serve runs a node until ctx is done, which is not an error, or until the node fails. It binds the
// HTTP addresses first, so that a bad address causes no election, and serves them while the node
// opens; see startupHandler.
func serve(ctx context.Context, config *runConfig, out, logs io.Writer) error {
	logger := config.logger(logs)
	security, err := config.security.load(logger, config.role())
	if err != nil {
		return err
	}
	ports, err := config.listen()
	if err != nil {
		return explainStart(err, config)
	}
	defer closePorts(ports)
	config.node.Logger, config.node.Network = logger, security.network
	if config.partition != nil && security.network == nil {
		config.node.Network = config.partition
	}
	if config.node.Dev && config.node.Dir == "" {
		logger.Warn("dev mode: all data is in memory and is lost at exit; set --data to keep it")
	}
	api, couchAPI := newStartupHandler(false, config.node.Mirror), newStartupHandler(true, config.node.Mirror)
	ports[0].server = newServer(api, security, config.connectionLimit(), logger.Named("http"))
	if config.couch != "" {
		ports[1].server = newServer(couchAPI, security, config.connectionLimit(), logger.Named("couch"))
	}
	m := &nodeServer{url: "http://" + ports[0].Addr().String(), ports: ports, logger: logger}
	if security.https != nil {
		m.url = "https://" + ports[0].Addr().String()
	}
	return m.serve(ctx, out, func(ctx context.Context) (*cluster.Node, error) {
		node, err := cluster.Open(ctx, config.node)
		if err != nil {
			return nil, explainStart(err, config)
		}
		api.open(config.page.handler(node, security.authorize, config.origins...))
		couchAPI.open(couch.Handler(node, couch.Config{Authorize: couchAuthorizer(security.authorize)}))
		return node, nil
	})
}

// newServer returns an HTTP server for a node. It has no write timeout, because watches are
// unbounded. Handlers set their own deadlines.
func newServer(handler http.Handler, security securityConfig, connections int, logger hclog.Logger) *http.Server {
	server := &http.Server{
		Handler:           handler,
		TLSConfig:         security.https,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       bodyTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          serverLog(logger),
	}
	limitConnections(server, connections)
	return server
}

// nodeServer is a running node with its HTTP servers.
type nodeServer struct {
	// node is nil until it has opened.
	node  *cluster.Node
	ports []*port
	// url is the URL of the first port.
	url    string
	logger hclog.Logger
}

// serve runs until ctx is done or the node or a server stops, and then shuts everything down. It
// returns the cause of an unrequested stop.
func (m *nodeServer) serve(ctx context.Context, out io.Writer, open opener) error {
	working, stop := context.WithCancelCause(ctx)
	var work sync.WaitGroup
	for _, port := range m.ports {
		work.Go(func() {
			if err := port.accept(); !errors.Is(err, http.ErrServerClosed) {
				stop(fmt.Errorf("HTTP server at %s: %w", port.Addr(), err))
			}
		})
	}
	var failed error
	if m.node, failed = openUntil(working, open); m.node != nil {
		work.Go(func() { m.announce(working, out) })
		if m.node.Status().Role != cluster.RoleMirror { // a mirror opens only once it knows a leader
			work.Go(func() { m.remind(working) })
		}
		select {
		case <-working.Done():
		case <-m.node.Done():
			failed = fmt.Errorf("node stopped unexpectedly: %w", m.node.Err())
		}
	}
	if failed == nil && ctx.Err() == nil {
		failed = context.Cause(working)
	}
	stop(nil)
	failed = errors.Join(failed, m.shutdown())
	work.Wait()
	return failed
}

// opener opens a node and connects it to the HTTP servers.
type opener func(context.Context) (*cluster.Node, error)

// openUntil returns the opened node, or no node and no error if ctx ends the start.
// Reading the data directory cannot be interrupted. If that outlasts ctx by
// ShutdownTimeout, it is left to end with the process, which is as safe as a crash.
func openUntil(ctx context.Context, open opener) (*cluster.Node, error) {
	var node *cluster.Node
	done := make(chan error, 1)
	go func() {
		var err error
		node, err = open(ctx)
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		select {
		case err = <-done:
		case <-time.After(ShutdownTimeout):
			return nil, nil
		}
	}
	if ctx.Err() != nil && (errors.Is(err, context.Cause(ctx)) || errors.Is(err, ctx.Err())) {
		return nil, nil
	}
	return node, err
}

// announce waits until the node is ready, and prints the line that users and scripts wait for.
func (m *nodeServer) announce(ctx context.Context, out io.Writer) {
	if m.node.WaitReady(ctx) != nil {
		return
	}
	status := m.node.Status()
	kind := "member"
	if status.Role == cluster.RoleMirror {
		kind = "mirror"
	}
	fmt.Fprintf(out, "%s %s is ready: %s (cluster %s of %s, leader %s, revision %d)\n",
		kind, status.ID, m.url, status.Cluster, term.Count(len(m.node.Members()), "member"), status.Leader, status.Revision)
}

// remind logs warnings until the node first learns of a leader, so that a user who has started only
// one node of three knows to start another.
func (m *nodeServer) remind(ctx context.Context) {
	var ids []string
	for _, known := range m.node.Members() {
		ids = append(ids, known.ID)
	}
	remindUntil(ctx, func() bool { _, ok := m.node.Leader(); return ok }, func() {
		m.logger.Warn("no leader yet: waiting for a quorum of " + strings.Join(ids, ", "))
	})
}

// remindUntil calls remind at growing intervals until known returns true or ctx is done. It calls
// known before each reminder.
func remindUntil(ctx context.Context, known func() bool, remind func()) {
	wait, next := firstReminder, nextReminder
	for proc.Sleep(ctx, wait) == nil && !known() {
		remind()
		wait, next = next, min(2*next, reminderPauseMax)
	}
}

// shutdown stops accepting connections, transfers leadership, and drains streams and requests. It
// aborts whatever remains after ShutdownTimeout.
func (m *nodeServer) shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), ShutdownTimeout)
	defer cancel()
	var draining sync.WaitGroup
	for _, port := range m.ports {
		draining.Go(func() {
			if port.server.Shutdown(ctx) != nil {
				_ = port.server.Close()
			}
		})
	}
	var err error
	if m.node != nil {
		// Stopping the node ends the streams that the servers are waiting for.
		err = m.node.Shutdown(ctx)
	}
	draining.Wait()
	if err != nil {
		return fmt.Errorf("graceful shutdown: %w", err)
	}
	return nil
}

const secureHint = "create certificates with 'node certs' and set --certs, or allow unencrypted traffic with --insecure-plaintext"

const httpAddressHint = "choose another --http or --couch address"

// wsaAddressInUse is what Windows returns in place of EADDRINUSE.
const wsaAddressInUse syscall.Errno = 10048

// explainStart adds a hint to a startup error. The first match wins: cluster.ErrAddressInUse wraps
// EADDRINUSE, which on its own refers to an HTTP address.
func explainStart(err error, config *runConfig) error {
	denied, version := "use the same --cluster and GSTATE_JOIN_TOKEN as the existing members", "run the newer release that wrote this data directory"
	if config.node.Mirror {
		denied = "use the same --cluster as the members, and their GSTATE_MIRROR_TOKEN or a mirror certificate from their CA"
		version = "run the same release as the members"
	}
	for _, known := range []struct {
		err  error
		hint string
	}{
		{cluster.ErrInUse, "stop the node that uses it, or choose another --data"},
		{cluster.ErrAddressInUse, "choose another --listen address, and use it in --peers on every node"},
		{syscall.EADDRINUSE, httpAddressHint},
		{wsaAddressInUse, httpAddressHint},
		{transport.ErrPlaintext, secureHint},
		{errPlainHTTP, secureHint},
		{errAnonymousHTTP, "require authentication with --certs or --policy, or disable it with --insecure-anonymous"},
		{cluster.ErrRemoved, "use --join and another --data"},
		{cluster.ErrJoinDenied, denied},
		{cluster.ErrWrongIdentity, "use the --id and --cluster that created the data directory, or choose another --data"},
		{cluster.ErrVersion, version},
		{cluster.ErrCorrupt, "leave the node stopped and preserve its data directory; the cluster continues while the other nodes have a quorum"},
		{fs.ErrPermission, "give this user write permission on --data " + config.node.Dir + " and all files in it"},
	} {
		if errors.Is(err, known.err) {
			return &cli.HintedError{Err: err, Hint: known.hint}
		}
	}
	return err
}

// port is one of a node's HTTP listeners, with its server.
type port struct {
	net.Listener
	server *http.Server
}

// listen binds --http and then, if set, --couch.
func (c *runConfig) listen() (ports []*port, err error) {
	addresses := []string{c.http}
	if c.couch != "" {
		addresses = append(addresses, c.couch)
	}
	for _, address := range addresses {
		listener, err := net.Listen("tcp", address)
		if err == nil {
			ports = append(ports, &port{Listener: listener})
			err = c.security.checkListener(listener)
		}
		if err != nil {
			closePorts(ports)
			return nil, err
		}
	}
	return ports, nil
}

func closePorts(ports []*port) {
	for _, p := range ports {
		p.Close()
	}
}

// accept serves connections until the server is shut down.
func (p *port) accept() error {
	if p.server.TLSConfig != nil {
		return p.server.ServeTLS(limitHeaders(p), "", "") // TLSConfig has the certificate
	}
	return p.server.Serve(limitHeaders(p))
}
