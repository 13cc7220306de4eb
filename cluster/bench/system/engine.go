package system

import (
	"context"
	"errors"
	"io"
	"net"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// engine is hashicorp/raft with raft-boltdb and nothing else: one entry for each
// write, at the leader.
type engine struct {
	raft      *raft.Raft
	log       *raftboltdb.BoltStore
	transport *raft.NetworkTransport
	store     *store
}

const (
	// connections and patience are those of the engine's own examples.
	connections = 3
	patience    = 10 * time.Second
	// keptSnapshots is the least that the engine takes.
	keptSnapshots = 1
	cachedEntries = 128
)

func openEngine(n Node) (Member, error) { return newEngine(n, false) }

// newEngine opens one as it comes, or tuned as gstate's is: without a list of free pages on disk,
// and with recent entries in memory.
func newEngine(n Node, tuned bool) (*engine, error) {
	e := &engine{store: newStore()}
	address, err := net.ResolveTCPAddr("tcp", n.Addresses[n.Number])
	if err != nil {
		return nil, err
	}
	if e.transport, err = raft.NewTCPTransport(n.listenAddress(), address, connections, patience, io.Discard); err != nil {
		return nil, err
	}
	options := raftboltdb.Options{Path: filepath.Join(n.Dir, "raft.db")}
	if tuned {
		options.BoltOptions = &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	}
	if e.log, err = raftboltdb.New(options); err != nil {
		return nil, errors.Join(err, e.transport.Close())
	}
	if err := e.start(n, tuned); err != nil {
		return nil, errors.Join(err, e.log.Close(), e.transport.Close())
	}
	return e, nil
}

func (e *engine) start(n Node, tuned bool) error {
	snapshots, err := raft.NewFileSnapshotStore(n.Dir, keptSnapshots, io.Discard)
	if err != nil {
		return err
	}
	var log raft.LogStore = e.log
	if tuned {
		if log, err = raft.NewLogCache(cachedEntries, log); err != nil {
			return err
		}
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = raft.ServerID(id(n.Number)), hclog.NewNullLogger()
	if e.raft, err = raft.NewRaft(cfg, engineMachine{e.store}, log, e.log, snapshots, e.transport); err != nil {
		return err
	}
	var members raft.Configuration
	for i, address := range n.Addresses {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id(i)), Address: raft.ServerAddress(address)})
	}
	if err := e.raft.BootstrapCluster(members).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return errors.Join(err, e.raft.Shutdown().Error())
	}
	return nil
}

func (e *engine) Write(ctx context.Context, key, value string) error {
	return errors.Join(e.commit(encode(key, value)), ctx.Err())
}

// commit waits until an entry is applied here.
func (e *engine) commit(entry []byte) error {
	err := e.raft.Apply(entry, 0).Error()
	if errors.Is(err, raft.ErrNotLeader) {
		return ErrNotLeader
	}
	return err
}

// Read asks whether this node still leads, which is not sound by itself, and what is
// to be had from the engine.
func (e *engine) Read(_ context.Context, key string) (string, error) {
	if err := e.raft.VerifyLeader().Error(); err != nil {
		return "", ErrNotLeader
	}
	return e.store.get(key), nil
}

func (e *engine) Local(_ context.Context, key string) (string, error) { return e.store.get(key), nil }

func (e *engine) Watch(ctx context.Context, key string, ready func(), onValue func(string)) error {
	e.store.watch(ctx.Done(), key, ready, onValue)
	return nil
}

func (e *engine) Leads() bool { return e.raft.State() == raft.Leader }

func (e *engine) Term() uint64 { return e.raft.CurrentTerm() }

func (e *engine) Close() error {
	return errors.Join(e.raft.Shutdown().Error(), e.transport.Close(), e.log.Close())
}

// engineMachine is the store as the engine's state machine.
type engineMachine struct{ store *store }

func (m engineMachine) Apply(entry *raft.Log) any {
	m.store.apply(entry.Data)
	return nil
}

func (m engineMachine) Snapshot() (raft.FSMSnapshot, error) { return values(m.store.copied()), nil }

func (m engineMachine) Restore(from io.ReadCloser) error { return m.store.load(from) }

// values are those of a snapshot.
type values map[string]string

func (v values) Persist(sink raft.SnapshotSink) error {
	if err := save(v, sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (v values) Release() {}
