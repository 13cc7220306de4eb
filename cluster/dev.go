package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"

	"github.com/hashicorp/raft"

	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/setting"
)

// DefaultDevID is the default ID of a node in dev mode; see [Config].Dev.
const DefaultDevID = "dev"

// devAddress is a dev node's address in the Raft configuration. The top-level domain is
// reserved, so the name never resolves.
const devAddress = "dev.invalid:0"

// errDevPeers rejects whatever needs a second node.
var errDevPeers = fmt.Errorf("%w: a node in dev mode has no peers", ErrInvalid)

// devProblems lists the fields that contradict Dev. It must see c before withDefaults does.
func (c Config) devProblems() (p setting.Problems) {
	if !c.Dev {
		return nil
	}
	for _, field := range []struct {
		name setting.Name
		set  bool
	}{
		{"Peers", len(c.Peers) > 0}, {"Join", len(c.Join) > 0}, {"Discover", c.Discover != nil},
		{"Advertise", c.Advertise != ""}, {"Listen", c.Listen != ""}, {"Nonvoter", c.Nonvoter},
	} {
		p.AddIf(field.set, "%s conflicts with {Dev}, which runs a single node without a peer port; unset one of them", field.name)
	}
	p.AddIf(c.Storage != nil && c.Dir == "", "%s needs {Dir}; without it, {Dev} keeps the log in memory", setting.Name("Storage"))
	return p
}

// asDev returns the configuration of the one-member cluster that Dev stands for.
func (c Config) asDev() Config {
	c.ID = cmp.Or(c.ID, DefaultDevID)
	c.Peers, c.Join, c.Discover = []Peer{{ID: c.ID, Address: devAddress}}, nil, nil
	c.Network = noNetwork{}
	return c
}

// useMemory supplies an in-memory store for each one that Tune left nil.
func (e *Engine) useMemory() {
	if e.Logs == nil {
		e.Logs = raft.NewInmemStore()
	}
	if e.Stable == nil {
		e.Stable = raft.NewInmemStore()
	}
	if e.Snapshots == nil {
		e.Snapshots = raft.NewInmemSnapshotStore()
	}
}

// checkDevDir refuses dev mode on the data directory of a larger cluster's member. That node
// would wait forever for a quorum, or replace its real address in the configuration.
func (o *opener) checkDevDir() error {
	if o.cfg.Dev && (o.identity.Initial().Rejoins || len(o.members.Others(o.cfg.ID)) > 0) {
		return fmt.Errorf("%w: %s belongs to a cluster with other members, but dev mode runs a single node", ErrWrongIdentity, o.cfg.Dir)
	}
	return nil
}

// awaitDev blocks until a dev node is ready or has failed to restore its backup. In the second case the
// caller needs the node, to report the reason and to restore a backup by hand.
func (n *Node) awaitDev(ctx context.Context) error {
	waiting, cancel := ctxutil.Merge(ctx, n.firstRestore.Failed())
	defer cancel()
	err := n.WaitReady(waiting)
	if n.firstRestore.Failed().Err() != nil && ctx.Err() == nil && n.Err() == nil {
		return nil
	}
	return err
}

// noNetwork is a transport.Network that opens no socket.
type noNetwork struct{}

func (noNetwork) Dial(context.Context, string) (net.Conn, error) { return nil, errDevPeers }

func (noNetwork) Listen(context.Context, string) (net.Listener, error) {
	open, cancel := context.WithCancel(context.Background())
	return idleListener{open.Done(), cancel}, nil
}

// idleListener is a net.Listener that never accepts a connection.
type idleListener struct {
	closed <-chan struct{}
	close  func()
}

func (l idleListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l idleListener) Close() error {
	l.close()
	return nil
}

func (idleListener) Addr() net.Addr { return devAddr{} }

// devAddr is devAddress as a net.Addr.
type devAddr struct{}

func (devAddr) Network() string { return "none" }
func (devAddr) String() string  { return devAddress }
