package system

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/statemachine"
)

const (
	shard = 1
	// tickMillis is the unit of dragonboat's timeouts. As in gstate, heartbeats are 50 ms apart and the
	// election timeout is 500 ms.
	tickMillis     = 50
	heartbeatTicks = 1
	electionTicks  = 10
	// snapshotEntries and keptEntries are similar to the defaults of gstate.
	snapshotEntries = 100_000
	keptEntries     = 10_000
)

// dragonboatSettings enlarges dragonboat's queues beyond what 2,048 clients can fill. A node drops
// messages that do not fit into its receive queue, by default 1,024. That happens with 1,024 writers,
// and a follower never learns that the proposal it forwarded was dropped.
const dragonboatSettings = `{"ReceiveQueueLength": 8192, "SendQueueLength": 8192, "IncomingProposalQueueLength": 4096}`

// proposalTimeout is how long a proposal may take before it counts as lost. It is the longest election timeout.
const proposalTimeout = 2 * electionTicks * tickMillis * time.Millisecond

// Prepare writes the files that a system reads from the working directory when its process starts.
func Prepare(name, workDir string) error {
	if name != "dragonboat" {
		return nil
	}
	return os.WriteFile(filepath.Join(workDir, "dragonboat-soft-settings.json"), []byte(dragonboatSettings), 0o600)
}

// dragonboatNode is a node of dragonboat with one shard.
type dragonboatNode struct {
	host    *dragonboat.NodeHost
	session *client.Session
	store   *store
	replica uint64
}

func openDragonboat(n Node) (Member, error) {
	for _, name := range []string{"raft", "rsm", "transport", "grpc", "dragonboat", "logdb", "raftpb", "config", "utils", "order", "tan", "settings", "registry"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: n.Dir, RTTMillisecond: tickMillis, RaftAddress: n.Addresses[n.Number], ListenAddress: n.Listen,
	})
	if err != nil {
		return nil, err
	}
	b := &dragonboatNode{host: host, session: host.GetNoOPSession(shard), store: newStore(), replica: uint64(n.Number) + 1}
	members := map[uint64]dragonboat.Target{}
	for i, address := range n.Addresses {
		members[uint64(i)+1] = address
	}
	machine := func(uint64, uint64) statemachine.IStateMachine { return dragonboatMachine{b.store} }
	err = host.StartReplica(members, false, machine, config.Config{
		ReplicaID: b.replica, ShardID: shard, CheckQuorum: true, PreVote: true,
		HeartbeatRTT: heartbeatTicks, ElectionRTT: electionTicks,
		SnapshotEntries: snapshotEntries, CompactionOverhead: keptEntries,
	})
	if err != nil {
		host.Close()
		return nil, err
	}
	return b, nil
}

// Write repeats a proposal that has timed out, as the documentation of SyncPropose advises. It uses
// Propose, whose timeout is cheaper than a context for each attempt.
func (b *dragonboatNode) Write(ctx context.Context, key, value string) error {
	entry := encode(key, value)
	for {
		request, err := b.host.Propose(b.session, entry, proposalTimeout)
		if err != nil {
			return err
		}
		select {
		case result := <-request.AppliedC():
			request.Release()
			switch {
			case result.Completed():
				return nil
			case result.Dropped():
				return dragonboat.ErrShardNotReady
			case !result.Timeout():
				return errors.New("the proposal was rejected or aborted")
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (b *dragonboatNode) Read(ctx context.Context, key string) (string, error) {
	value, err := b.host.SyncRead(ctx, shard, key)
	if err != nil {
		return "", err
	}
	return value.(string), nil
}

func (b *dragonboatNode) Local(_ context.Context, key string) (string, error) {
	value, err := b.host.StaleRead(shard, key)
	if err != nil {
		return "", err
	}
	return value.(string), nil
}

func (b *dragonboatNode) Watch(ctx context.Context, key string, ready func(), onValue func(string)) error {
	b.store.watch(ctx.Done(), key, ready, onValue)
	return nil
}

func (b *dragonboatNode) Leads() bool {
	leader, _, known, err := b.host.GetLeaderID(shard)
	return err == nil && known && leader == b.replica
}

func (b *dragonboatNode) Term() uint64 {
	_, term, _, _ := b.host.GetLeaderID(shard) // 0 while no leader is known
	return term
}

func (b *dragonboatNode) Close() error {
	b.host.Close()
	return nil
}

// dragonboatMachine is the store as dragonboat's state machine.
type dragonboatMachine struct{ store *store }

func (m dragonboatMachine) Update(entry statemachine.Entry) (statemachine.Result, error) {
	m.store.apply(entry.Cmd)
	return statemachine.Result{Value: 1}, nil
}

func (m dragonboatMachine) Lookup(key any) (any, error) { return m.store.get(key.(string)), nil }

func (m dragonboatMachine) SaveSnapshot(to io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return save(m.store.clone(), to)
}

func (m dragonboatMachine) RecoverFromSnapshot(from io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return m.store.load(from)
}

func (m dragonboatMachine) Close() error { return nil }
