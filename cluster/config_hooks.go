package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/cluster/internal/writes/outbox"
)

// Storage is a backend for the Raft log and stable state (term and vote) in the
// data directory. See [Config].Storage and package cluster/wal.
type Storage struct {
	// Name is the backend's file or directory in Config.Dir. It must be the same at
	// every start.
	Name string
	// Open opens the store at path, creating it if it is missing. The node closes
	// it. The error must match ErrInUse if another process has the store open, and
	// ErrCorrupt if, and only if, it is damaged.
	Open func(path string, log hclog.Logger) (LogStore, error)
	// View opens the store read-only for Inspect, with the same errors as Open.
	View func(path string) (LogStore, error)
}

// LogStore stores the Raft log and stable state. Every write must be durable when
// the call returns.
type LogStore interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// backend converts s, which may be nil.
func (s *Storage) backend() *logfile.Backend {
	if s == nil {
		return nil
	}
	return &logfile.Backend{
		Name: s.Name,
		Open: func(path string, log hclog.Logger) (logfile.Store, error) { return s.Open(path, log) },
		View: func(path string) (logfile.Store, error) { return s.View(path) },
	}
}

// DNS returns a function for [Config].Discover that resolves the host in address on
// every call, and returns all its IP addresses with the given port. It suits a
// Kubernetes headless service, such as "gstate.default.svc:7000". The function
// fails with [ErrInvalid] if address is not host:port.
func DNS(address string) func(ctx context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, fmt.Errorf("%w: address %q is not host:port", ErrInvalid, address)
		}
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		for i, ip := range found {
			found[i] = net.JoinHostPort(ip, port)
		}
		return found, err
	}
}

// WriteTrace holds the timestamps of one write, from which a service can build
// tracing spans. [Config].Trace receives it on the writer's goroutine, with the
// writer's context, before the write call returns, so a slow callback delays only
// that caller. Each attempt of a transaction is a separate write.
//
// The leader's work lies between Sent and Committed. The context is not propagated
// to the leader, which batches the writes of all members.
type WriteTrace struct {
	// ID identifies the write. It is zero if the write was never sent.
	ID WriteID
	// Queued is when the write was submitted, Sent when it was first sent to the
	// leader, Committed when this node learned of the commit, and Applied when this
	// node had applied it. A time is zero if that stage was not reached before the
	// caller's context was done.
	Queued, Sent, Committed, Applied time.Time
	// Err is nil if the write was applied. Otherwise it matches the same error
	// variable as the error returned to the caller.
	Err error
}

// tracer adapts c.Trace to the outbox. It returns nil if there is none.
func (c Config) tracer() func(context.Context, outbox.Trace) {
	if c.Trace == nil {
		return nil
	}
	return func(ctx context.Context, t outbox.Trace) {
		c.Trace(ctx, WriteTrace{ID: WriteID(t.ID), Queued: t.Queued, Sent: t.Sent, Committed: t.Committed, Applied: t.Applied, Err: t.Err})
	}
}
