package system

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// raftNode is plain hashicorp/raft with raft-boltdb. It accepts writes only on the leader, and logs one
// entry for each.
type raftNode struct {
	raft      *raft.Raft
	log       *raftboltdb.BoltStore
	transport *raft.NetworkTransport
	store     *store
}

const (
	// connections and transportTimeout are the values that examples of hashicorp/raft use.
	connections      = 3
	transportTimeout = 10 * time.Second
	// keptSnapshots is the minimum that hashicorp/raft accepts.
	keptSnapshots = 1
	cachedEntries = 128
)

func openRaft(n Node) (Member, error) { return newRaftNode(n, false) }

// newRaftNode opens a node with default settings. If tuned is set, it is configured like gstate instead:
// bbolt does not store its freelist, and recent entries are cached.
func newRaftNode(n Node, tuned bool) (*raftNode, error) {
	r := &raftNode{store: newStore()}
	address, err := net.ResolveTCPAddr("tcp", n.Addresses[n.Number])
	if err != nil {
		return nil, err
	}
	if r.transport, err = raft.NewTCPTransport(n.listenAddress(), address, connections, transportTimeout, io.Discard); err != nil {
		return nil, err
	}
	options := raftboltdb.Options{Path: filepath.Join(n.Dir, "raft.db")}
	if tuned {
		options.BoltOptions = &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	}
	if r.log, err = raftboltdb.New(options); err != nil {
		return nil, errors.Join(err, r.transport.Close())
	}
	if err := r.start(n, tuned); err != nil {
		return nil, errors.Join(err, r.log.Close(), r.transport.Close())
	}
	return r, nil
}

func (r *raftNode) start(n Node, tuned bool) error {
	snapshots, err := raft.NewFileSnapshotStore(n.Dir, keptSnapshots, io.Discard)
	if err != nil {
		return err
	}
	var log raft.LogStore = r.log
	if tuned {
		if log, err = raft.NewLogCache(cachedEntries, log); err != nil {
			return err
		}
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = raft.ServerID(id(n.Number)), hclog.NewNullLogger()
	if r.raft, err = raft.NewRaft(cfg, raftMachine{r.store}, log, r.log, snapshots, r.transport); err != nil {
		return err
	}
	var members raft.Configuration
	for i, address := range n.Addresses {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id(i)), Address: raft.ServerAddress(address)})
	}
	if err := r.raft.BootstrapCluster(members).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return errors.Join(err, r.raft.Shutdown().Error())
	}
	return nil
}

func (r *raftNode) Write(ctx context.Context, key, value string) error {
	return errors.Join(r.commit(encode(key, value)), ctx.Err())
}

// commit blocks until this node has applied an entry.
func (r *raftNode) commit(entry []byte) error {
	err := r.raft.Apply(entry, 0).Error()
	if errors.Is(err, raft.ErrNotLeader) {
		return ErrNotLeader
	}
	return err
}

// Read verifies leadership and then reads locally. That is not strictly linearizable, but hashicorp/raft
// offers no read index.
func (r *raftNode) Read(_ context.Context, key string) (string, error) {
	if err := r.raft.VerifyLeader().Error(); err != nil {
		return "", ErrNotLeader
	}
	return r.store.get(key), nil
}

func (r *raftNode) Local(_ context.Context, key string) (string, error) { return r.store.get(key), nil }

func (r *raftNode) Watch(ctx context.Context, key string, ready func(), onValue func(string)) error {
	r.store.watch(ctx.Done(), key, ready, onValue)
	return nil
}

func (r *raftNode) Leads() bool { return r.raft.State() == raft.Leader }

func (r *raftNode) Term() uint64 { return r.raft.CurrentTerm() }

func (r *raftNode) Close() error {
	return errors.Join(r.raft.Shutdown().Error(), r.transport.Close(), r.log.Close())
}

// raftMachine adapts the store to raft.FSM.
type raftMachine struct{ store *store }

func (m raftMachine) Apply(entry *raft.Log) any {
	m.store.apply(entry.Data)
	return nil
}

func (m raftMachine) Snapshot() (raft.FSMSnapshot, error) { return values(m.store.clone()), nil }

func (m raftMachine) Restore(from io.ReadCloser) error { return m.store.load(from) }

// values is a snapshot of the store.
type values map[string]string

func (v values) Persist(sink raft.SnapshotSink) error {
	if err := save(v, sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (v values) Release() {}

// packed is a raftNode that puts all waiting writes into one entry. It shows what hashicorp/raft and
// raft-boltdb achieve without forwarding, sessions, revisions or a tree.
type packed struct {
	*raftNode
	// committing is held while a batch is in flight.
	committing sync.Mutex

	mu struct {
		sync.Mutex
		// open is the batch that accepts writes, or nil.
		open *batch
	}
}

// batch is an entry and the result that its writers wait for.
type batch struct {
	entry []byte
	// done is closed when err is set.
	done chan struct{}
	err  error
}

func openPacked(n Node) (Member, error) {
	e, err := newRaftNode(n, true)
	return &packed{raftNode: e}, err
}

func (p *packed) Write(ctx context.Context, key, value string) error {
	own, first := p.join(key, value)
	if first {
		p.send(own)
	}
	<-own.done
	return errors.Join(own.err, ctx.Err())
}

// join adds a write to the open batch. The first writer of a batch must send it.
func (p *packed) join(key, value string) (own *batch, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first = p.mu.open == nil; first {
		p.mu.open = &batch{done: make(chan struct{})}
	}
	own = p.mu.open
	own.entry = appendWrite(own.entry, key, value)
	return own, first
}

// send waits for the previous batch, yields so that its writers can join this one, and commits it.
func (p *packed) send(own *batch) {
	p.committing.Lock()
	defer p.committing.Unlock()
	runtime.Gosched()
	p.mu.Lock()
	p.mu.open = nil
	p.mu.Unlock()
	own.err = p.commit(own.entry)
	close(own.done)
}
