package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	// missedHeartbeats is how many heartbeat intervals of silence end a feed.
	missedHeartbeats = 3
	// snapshotSilence replaces that limit before the first part of a snapshot, which the member may encode
	// first, and partSilence after it.
	snapshotSilence = 30 * time.Second
	partSilence     = 15 * time.Second
	// batchEntries and batchBytes limit the entries that are applied together.
	batchEntries = 64
	batchBytes   = 1 << 20
)

// upstream is a subscribed feed from one member.
type upstream struct {
	address string
	wire    *wire
	// status is the member's first status.
	status Status
	// done is canceled when the feed has ended. The state machine is then free for the next one.
	done context.Context
	// leaving reports that the feed is closed in favor of another.
	leaving atomic.Bool
	// since is when the mirror began to follow the feed. loading reports that a snapshot is arriving.
	since   time.Time
	loading atomic.Bool
	// firstLoad is the time.Duration that the feed's first snapshot took, or 0.
	firstLoad atomic.Int64
}

// catchUpFactor times firstLoad covers a snapshot and the writes that were made meanwhile, if writes
// take up to three quarters of the link.
const catchUpFactor = 4

// catchUpTime returns how long the mirror is expected to lag because of its first snapshot. Only this
// member retains the entries after that snapshot, so a move would start over.
func (u *upstream) catchUpTime() time.Duration {
	return catchUpFactor * time.Duration(u.firstLoad.Load())
}

func (u *upstream) ended() bool { return u.done.Err() != nil }

// leave closes the feed, and waits until its last entries are applied.
func (u *upstream) leave() {
	u.leaving.Store(true)
	_ = u.wire.conn.Close()
	<-u.done.Done()
}

// follow makes up the followed member, and applies its feed on a new goroutine.
func (f *Follower) follow(up *upstream) {
	var end context.CancelFunc
	up.done, end = context.WithCancel(context.Background())
	up.since = time.Now()
	f.setStatus(up, up.status)
	f.Log.Info("following member", "member", up.status.ID, "address", up.address)
	started := f.Tasks.Go(func(ctx context.Context) {
		defer end()
		err := (&receiver{Follower: f, up: up, budgets: up.status.Budgets, backlog: progress.Backlog{Tracker: f.Steps}}).run()
		_ = up.wire.conn.Close()
		if !up.leaving.Load() && ctx.Err() == nil {
			f.Log.Warn("lost the followed member", "member", up.status.ID, "error", err)
			f.setLost()
		}
		f.Transport.Disconnect(up.address)
	})
	if !started {
		end()
	}
}

// receiver applies one feed.
type receiver struct {
	*Follower
	up *upstream
	// batch has the received entries that are not applied yet, and bytes is their size.
	batch []*raft.Log
	bytes int
	// growth is the most that the batch can add to the state. It is computed only on a small mirror.
	growth stateSize
	// budgets are those of the voters, from the last status.
	budgets map[string]int64
	// loadPoll is the last poll that the mirror has replied to.
	loadPoll uint64
	backlog  progress.Backlog
}

// run applies the feed until it fails or the state machine stops.
func (r *receiver) run() error {
	defer r.backlog.End()
	defer r.apply()
	w, silence := r.up.wire, missedHeartbeats*max(r.up.status.Heartbeat, minHeartbeat)
	for {
		if w.in.Buffered() == 0 || len(r.batch) >= batchEntries || r.bytes >= batchBytes {
			r.apply()
		}
		if err := r.Machine.State().Err; err != nil {
			return err
		}
		w.silence = silence + min(r.Scheduling.Extension(), scheduling.MaxLeaderExtension)
		typ, payload, err := w.receive()
		if err == nil {
			err = r.handle(typ, payload)
		}
		if err != nil {
			return err
		}
	}
}

func (r *receiver) handle(typ messageType, payload []byte) error {
	if typ == msgEntry {
		return r.add(payload)
	}
	r.apply()
	switch typ {
	case msgSnapshot:
		return r.load()
	case msgHeartbeat:
		return r.acknowledge(payload)
	case msgStatus:
		var status Status
		if err := json.Unmarshal(payload, &status); err != nil {
			return err
		}
		r.budgets = status.Budgets
		r.setStatus(r.up, status)
		return r.reportLoad(status.LoadPoll)
	}
	return nil
}

// add queues an entry. The previous member may have sent it already, while the mirror was
// subscribing to this one.
func (r *receiver) add(payload []byte) error {
	previous, entry, err := decodeEntry(payload)
	last := r.Machine.State().Index
	if len(r.batch) > 0 {
		last = r.batch[len(r.batch)-1].Index
	}
	switch {
	case err != nil || entry.Index <= last:
		return err
	case previous != last:
		return fmt.Errorf("%w: entry %d follows entry %d, but the mirror is at %d", tree.ErrCorrupt, entry.Index, previous, last)
	}
	if err := r.checkEntry(entry); err != nil {
		return err
	}
	r.batch, r.bytes = append(r.batch, entry), r.bytes+len(payload)
	return nil
}

func (r *receiver) apply() {
	if len(r.batch) == 0 {
		return
	}
	began := time.Now()
	r.Machine.ApplyBatch(r.batch)
	r.Applies.ObserveDuration(time.Since(began), 1)
	r.setApplied(r.batch[len(r.batch)-1])
	clear(r.batch)
	r.batch, r.bytes, r.growth = r.batch[:0], 0, stateSize{}
}

// load replaces the state with a snapshot, unless the state is newer.
func (r *receiver) load() error {
	began := time.Now()
	r.up.wire.silence = snapshotSilence
	r.up.loading.Store(true)
	defer r.up.loading.Store(false)
	defer r.Account.BeginInstall(r.Machine.State()).End()
	r.backlog.End()
	step := r.Steps.Begin("receiving a snapshot from member "+r.up.status.ID, progress.Bytes, 0)
	defer step.End()
	verified, err := fsm.VerifySnapshot(step.Reader(&snapshotReader{wire: r.up.wire}), new(sync.WaitGroup))
	if errors.Is(err, tree.ErrVersion) {
		r.Tasks.Fail(err)
	}
	if err != nil || verified.Index <= r.Machine.State().Index {
		return err
	}
	if err := r.Machine.Take(verified); err != nil {
		return err
	}
	r.setCommitted(verified.Index)
	r.up.firstLoad.CompareAndSwap(0, int64(time.Since(began)))
	r.Log.Info("snapshot loaded", "entry", verified.Index, "revision", verified.Tree.Revision(), "took", time.Since(began))
	return nil
}

func (r *receiver) acknowledge(payload []byte) error {
	var sent, committed uint64
	if _, err := peer.ConsumeNumbers(payload, &sent, &committed); err != nil {
		return err
	}
	r.setCommitted(committed)
	state := r.Machine.State()
	if _, lagging := r.Freshness.Age(); lagging {
		r.backlog.Update(state.Index, committed)
	} else {
		r.backlog.End()
	}
	return r.up.wire.send(encode(msgAck, peer.EncodeNumbers(sent, state.Index, state.Tree.Revision())))
}

// A mirror's budget does not limit the cluster, or any mirror could stop all writers. A mirror with
// less memory than the members can therefore be outgrown. It then stops following and reports that,
// and keeps serving its last state. Once the cluster's state has shrunk it loads a snapshot, because
// the log leads through the sizes that did not fit.

// stateSize is the memory that a state needs.
type stateSize struct {
	// Memory is fsm.State.Memory, and Staged is the encoded size of a backup that is about to be restored.
	Memory int64 `json:"memory"`
	Staged int64 `json:"staged,omitempty"`
}

func sizeOf(state fsm.State) stateSize { return stateSize{state.Memory(), int64(state.Staged())} }

// checkFits returns an error if a state is too large for this mirror, and records that for the
// mirror's status. A state may use twice the mirror's limit, or half of that while it replaces another.
func (f *Follower) checkFits(budgets map[string]int64, size stateSize, replacing bool) error {
	own, cluster := f.Limits(budgets)
	needs, room := max(size.Memory, min(size.Memory+size.Staged*account.RestoreGrowth, cluster)), 2*own
	if replacing {
		room = own
	}
	if own >= cluster || needs <= room {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.outgrown = errOutgrown
	return fmt.Errorf("%w: it needs up to %d bytes, and may use %d; give the mirror as much memory as the members, or remove data", errOutgrown, needs, room)
}

// errOutgrown has no figures, because a readiness probe shows it to anyone.
var errOutgrown = errors.New("the cluster's state is too large for this mirror's memory budget")

// Outgrown returns an error while the mirror follows no member because the state is too large.
func (f *Follower) Outgrown() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.upstream != nil {
		return nil
	}
	return f.mu.outgrown
}

// checkEntry returns an error if the state may be too large after the batch and entry.
func (r *receiver) checkEntry(entry *raft.Log) error {
	own, cluster := r.Limits(r.budgets)
	if own >= cluster || entry.Type != raft.LogCommand {
		return nil
	}
	var growth stateSize
	commands, _ := protocol.DecodeEntry(entry.Data) // the state machine reports a corrupt entry
	for _, command := range commands {
		if g := protocol.CommandGrowth(command); len(command) > 0 && protocol.Kind(command[0]) == protocol.KindStage {
			growth.Staged += int64(g.Values)
		} else {
			growth.Memory += int64(g.Values) + int64(g.Lifetimes)
		}
	}
	// Overwrites count as growth too, so a long batch must not be judged as a whole.
	if r.growth.Memory+r.growth.Staged*account.RestoreGrowth > own/16 {
		r.apply()
	}
	r.growth = stateSize{r.growth.Memory + growth.Memory, r.growth.Staged + growth.Staged}
	size := sizeOf(r.Machine.State())
	return r.checkFits(r.budgets, stateSize{size.Memory + r.growth.Memory, size.Staged + r.growth.Staged}, false)
}
