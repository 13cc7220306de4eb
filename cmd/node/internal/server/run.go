// Package server implements the run, init and recover commands. It turns flags into a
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
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/serve/heaplimit"
	"example.com/gstate/internal/serve/httpserver"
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
)

// NewRunCommand returns the run command.
func NewRunCommand() *cobra.Command {
	var config runConfig
	cmd := &cobra.Command{
		Use:     "run",
		Short:   "Run a node",
		Long:    runHelp,
		Example: runExample,
		Args:    cli.Arguments(),
	}
	settings := config.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		defer config.queueOutput(cmd)()
		if err := config.fill(cmd, settings); err != nil {
			return err
		}
		return runNode(cmd, &config)
	}
	return cmd
}

// runNode serves the configured node until the command is canceled or, with --until-input-ends, until
// its input ends.
func runNode(cmd *cobra.Command, config *runConfig) error {
	defer config.limitMemory()()
	defer heaplimit.Pace()()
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
	return serve(ctx, config, cmd.OutOrStdout(), cmd.ErrOrStderr())
}

// serve runs a node until ctx is done, which is not an error, or until the node fails. It binds the
// HTTP addresses first, so that a bad address causes no election, and serves them while the node
// opens.
func serve(ctx context.Context, config *runConfig, out, logs io.Writer) error {
	logger := config.logger(logs)
	security, err := config.loadSecurity(logger)
	if err != nil {
		return err
	}
	listeners, err := config.listen()
	if err != nil {
		return explainStart(err, config)
	}
	defer closeAll(listeners)
	if config.partition != nil && config.Config.Network == nil {
		config.Config.Network = config.partition
	}
	m := &nodeServer{url: "http://" + listeners[0].Addr().String(), logger: logger}
	if security.https != nil {
		m.url = "https://" + listeners[0].Addr().String()
	}
	forPages := security
	forPages.origins = config.origins // the CouchDB port has no CORS
	ports := new(httpserver.Ports)
	server, middleware := newServer(ports, forPages, config.limits.connectionLimit(config.Config), logger.Named("http"))
	couchAPI := newCouchPort(security, config)
	err = service.Run(ctx, config.Config, service.Options{
		Server: server, Listener: listeners[0], Middleware: middleware, DrainDelay: -1, ShutdownTimeout: ShutdownTimeout,
		Starting: func(s *service.Service) error {
			if config.couch != "" {
				server, middleware := newServer(ports, security, httpserver.Connections(config.Config), logger.Named("couch"))
				server.Handler = middleware(couchAPI)
				s.Serve(listeners[1], httpserver.NewPort(server))
			}
			return nil
		},
		Opened: func(s *service.Service) error {
			m.start(s, out)
			if config.couch != "" {
				couchAPI.open(s.Node)
			}
			return s.MountAdmin("/", config.admin(security.authorize))
		},
	}, nil)
	if m.node == nil && err != nil {
		return explainStart(err, config)
	}
	return err
}

// admin returns the options of the HTTP API.
func (c *runConfig) admin(authorize func(*http.Request) (web.Rights, error)) service.Admin {
	return service.Admin{
		Authorize: authorize, Page: c.page, CORSOrigins: c.origins, Batches: true,
		MaxWatches: c.limits.watches, MaxCallerWatches: c.limits.callerWatches, MaxQueryWork: c.limits.queryWork,
	}
}

// newServer returns an HTTP server for one of the ports of a node, and the middleware that must wrap its handler before it
// serves.
func newServer(ports *httpserver.Ports, security securityConfig, connections int, logger hclog.Logger) (*http.Server, func(http.Handler) http.Handler) {
	server, limit := ports.NewAPI(connections, logger)
	server.TLSConfig = security.https
	return server, func(handler http.Handler) http.Handler {
		// This comes outermost, so that a page can also read the rejections of the limiter and of a starting node.
		return web.AllowOrigins(limit(handler), security.origins)
	}
}

// nodeServer tells the user how the start of a node proceeds.
type nodeServer struct {
	// node is nil until it has opened.
	node *cluster.Node
	// url is the URL of the HTTP API.
	url    string
	logger hclog.Logger
}

// start begins to report on the node of s.
func (m *nodeServer) start(s *service.Service, out io.Writer) {
	m.node = s.Node
	s.Go(func(ctx context.Context) error {
		m.announce(ctx, out)
		return nil
	})
	if m.node.Status().Role != cluster.RoleMirror { // a mirror opens only once it knows a leader
		s.Go(func(ctx context.Context) error {
			m.remind(ctx)
			return nil
		})
	}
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
// one node of three knows to start the others.
func (m *nodeServer) remind(ctx context.Context) {
	remindUntil(ctx, func() bool { _, ok := m.node.Leader(); return ok }, func() {
		m.logger.Warn("no leader yet", "reason", m.node.Status().NotReady)
	})
}

// remindUntil calls remind at growing intervals until known returns true or ctx is done. It calls
// known before each reminder.
func remindUntil(ctx context.Context, known func() bool, remind func()) {
	wait, next := firstReminder, nextReminder
	for ctxutil.Sleep(ctx, wait) && !known() {
		remind()
		wait, next = next, min(2*next, reminderPauseMax)
	}
}

const secureHint = "create certificates with 'node certs' and set --certs, or allow unencrypted traffic with --insecure-plaintext"

const httpAddressHint = "choose another --http or --couch address"

// wsaAddressInUse is what Windows returns in place of EADDRINUSE.
const wsaAddressInUse syscall.Errno = 10048

// explainStart adds a hint to a startup error. The first match wins: cluster.ErrAddressInUse wraps
// EADDRINUSE, which on its own refers to an HTTP address.
func explainStart(err error, config *runConfig) error {
	if errors.Is(err, cluster.ErrWrongIdentity) && errtext.In(err, errtext.TwoClusters) {
		return err // it has its own advice, and other flags would not help
	}
	denied, version := "use the same --cluster and GSTATE_JOIN_TOKEN as the existing members", "run the newer release that wrote this data directory"
	if config.Config.Mirror {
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
		{fs.ErrPermission, "give this user write permission on --data " + config.Config.Dir + " and all files in it"},
	} {
		if errors.Is(err, known.err) {
			return &cli.HintedError{Err: err, Hint: known.hint}
		}
	}
	return err
}

// listen binds --http and then, if set, --couch.
func (c *runConfig) listen() (listeners []net.Listener, err error) {
	addresses := []string{c.http}
	if c.couch != "" {
		addresses = append(addresses, c.couch)
	}
	for _, address := range addresses {
		listener, err := httpserver.Listen(address)
		if err == nil {
			listeners = append(listeners, httpserver.LimitHeaders(listener))
			err = c.checkListener(listener)
		}
		if err != nil {
			closeAll(listeners)
			return nil, err
		}
	}
	return listeners, nil
}

func closeAll(listeners []net.Listener) {
	for _, listener := range listeners {
		listener.Close()
	}
}
