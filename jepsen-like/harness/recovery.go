package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/internal/wait"
	"example.com/gstate/jepsen-like/nemesis"
)

const (
	// healTimeout is how long the nodes may take to become ready at one revision after all faults
	// are healed. An election takes 1 s and a snapshot less, so a node that needs longer is stuck.
	healTimeout = 30 * time.Second
	// retryPause is the pause after a node fails to respond because it is starting or there is an
	// election.
	retryPause = 50 * time.Millisecond
	// livenessEach is the number of writes, and of linearizable reads, that each node must serve
	// after the faults.
	livenessEach = 10
	// livenessWorkload names those operations in the history.
	livenessWorkload = "liveness"
	// livenessProcess is the first process number of those operations. No client reaches it. Each
	// operation has its own number, because an indeterminate one keeps its process busy.
	livenessProcess = 1 << 30
)

// errNotConverged is matched by settle's error if the nodes are not ready at one revision.
var errNotConverged = errors.New("the nodes did not converge")

// recover waits for the nodes to converge, runs the clients without faults, checks that every
// node serves requests, and dumps each node's tree.
func (h *Harness) recover(ctx context.Context, healed time.Time) (end Ending, err error) {
	healing, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	if _, err = h.settle(healing); err != nil {
		return end, err
	}
	end.Took = time.Since(healed)
	h.recorder.Settle()
	if err = h.awaitVoters(ctx); err != nil {
		return end, err
	}
	calm, stop := context.WithTimeout(ctx, h.config.Calm)
	h.work(ctx, calm, stop, 0, true)
	h.exercise(ctx)
	end.Statuses, end.Dumps, err = h.readBack(ctx)
	return end, err
}

// awaitVoters waits until every node lists all nodes as voters, if the run has membership faults.
func (h *Harness) awaitVoters(ctx context.Context) error {
	if !slices.ContainsFunc(h.faults, func(fault nemesis.Nemesis) bool { return nemesis.ChangesMembers(fault.Name()) }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	ids := h.cluster.IDs()
	for _, id := range ids {
		for {
			voters, err := h.client.Voters(ctx, id)
			if err == nil && slices.Equal(voters, ids) {
				break
			}
			if !wait.For(ctx, retryPause) {
				return fmt.Errorf("%w: node %s lists the voters %v, want %v: %w", errNotConverged, id, voters, ids, cmp.Or(err, ctx.Err()))
			}
		}
	}
	return nil
}

// readBack dumps all nodes at one revision. It retries until no item expires during the dump.
func (h *Harness) readBack(ctx context.Context) ([]client.Status, []history.Dump, error) {
	ctx, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	for {
		statuses, err := h.settle(ctx)
		if err != nil {
			return nil, nil, err
		}
		dumps, err := h.dump(ctx, statuses)
		if err == nil {
			return statuses, dumps, nil
		}
		if !wait.For(ctx, retryPause) {
			return nil, nil, err
		}
	}
}

// dump reads each node's whole tree. It fails if a node's revision differs from its status.
func (h *Harness) dump(ctx context.Context, statuses []client.Status) ([]history.Dump, error) {
	var dumps []history.Dump
	for _, status := range statuses {
		dump, err := h.client.Dump(ctx, status.ID, status.Revision)
		if err == nil && dump.Revision != status.Revision {
			err = fmt.Errorf("%w: revision %d, was %d", errNotConverged, dump.Revision, status.Revision)
		}
		if err != nil {
			return nil, fmt.Errorf("reading the tree of node %s: %w", status.ID, err)
		}
		dumps = append(dumps, dump)
	}
	return dumps, nil
}

// settle waits until all nodes are ready at one revision, and returns their statuses. If ctx is
// done first, the error gives the last obstacle.
func (h *Harness) settle(ctx context.Context) ([]client.Status, error) {
	for {
		statuses, err := h.checkConverged(ctx)
		if err == nil {
			return statuses, nil
		}
		if !wait.For(ctx, retryPause) {
			return nil, fmt.Errorf("%w: %w", errNotConverged, err)
		}
	}
}

// checkConverged does a linearizable read on one node and waits for that revision on all. The statuses then
// show whether writes are still in progress.
func (h *Harness) checkConverged(ctx context.Context) ([]client.Status, error) {
	ids := h.nodes()
	newest, err := h.client.Newest(ctx, ids[0])
	if err != nil {
		return nil, fmt.Errorf("node %s: linearizable read: %w", ids[0], err)
	}
	var statuses []client.Status
	for _, id := range ids {
		if _, err := h.client.Reach(ctx, id, newest); err != nil {
			return nil, fmt.Errorf("node %s: read of revision %d: %w", id, newest, err)
		}
		status, err := h.client.Status(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("node %s: status: %w", id, err)
		}
		if !status.Ready || status.Revision != newest {
			return nil, fmt.Errorf("node %s: ready %v, revision %d, want %d", id, status.Ready, status.Revision, newest)
		}
		statuses = append(statuses, status)
	}
	return statuses, nil
}

// exercise sends writes and linearizable reads to each node and records them.
func (h *Harness) exercise(ctx context.Context) {
	process := livenessProcess
	for _, id := range h.nodes() {
		for i := range livenessEach {
			item := fmt.Sprintf("%s/%s%d", livenessWorkload, id, i)
			request := history.Request{Workload: livenessWorkload, Node: id, Item: item, Function: history.Put}
			h.do(ctx, process, request)
			request.Function, request.Linearizable = history.Get, true
			h.do(ctx, process+1, request)
			process += 2
		}
	}
}

// do performs and records one of the harness's own operations.
func (h *Harness) do(ctx context.Context, process int, request history.Request) (history.Kind, history.Answer) {
	request = h.recorder.Invoke(process, request)
	kind, answer := h.client.Do(ctx, request)
	h.recorder.Complete(process, request, kind, answer)
	return kind, answer
}

const (
	// backupsEach is the number of backups taken during the faults. The history keeps the full
	// content of each.
	backupsEach = 8
	// leastBackupPause keeps backups from dominating a short run.
	leastBackupPause = time.Second
	// backupWorkload names backups and their restore in the history.
	backupWorkload = "backups"
	// backupProcess is the first process number of those operations, above the range of
	// livenessProcess.
	backupProcess = livenessProcess + livenessProcess/2
)

// archive is a cluster that can decode its backups.
type archive interface {
	// ReadBackup verifies a whole backup, and returns its revision and its content as JSON.
	ReadBackup(ctx context.Context, backup []byte) (revision uint64, root json.RawMessage, err error)
}

type backup struct {
	file []byte
	root json.RawMessage
}

// takeBackups takes backups from the nodes in turn until ctx is done. The last one from the first
// half of the run is restored later.
func (h *Harness) takeBackups(ctx context.Context) {
	a, ok := h.cluster.(archive)
	if !ok {
		return
	}
	ticks := time.NewTicker(max(h.config.Time/backupsEach, leastBackupPause))
	defer ticks.Stop()
	ids := h.nodes()
	for n := 0; wait.On(ctx, ticks.C); n++ {
		h.takeBackup(ctx, a, backupProcess+n, ids[n%len(ids)])
	}
}

// takeBackup records a backup as a linearizable read of the whole tree. A backup that is fully
// received but invalid violates the HTTP API.
func (h *Harness) takeBackup(ctx context.Context, a archive, process int, node string) {
	request := h.recorder.Invoke(process, history.Request{
		Workload: backupWorkload, Function: history.Backup, Node: node, Linearizable: true,
	})
	file, answer := h.client.Backup(ctx, node)
	if file == nil {
		h.recorder.Complete(process, request, history.Fail, answer)
		return
	}
	revision, root, err := a.ReadBackup(ctx, file)
	switch {
	case err == nil:
		if h.backup.file == nil || process <= backupProcess+backupsEach/2 {
			h.backup = backup{file, root}
		}
		h.recorder.Complete(process, request, history.OK, history.Answer{Revision: revision, Found: true, Whole: root})
	case ctx.Err() != nil:
		h.recorder.Complete(process, request, history.Fail, history.Answer{Detail: err.Error()})
	default:
		h.recorder.Complete(process, request, history.Fail, history.Answer{Code: history.Unexpected, Detail: err.Error()})
	}
}

// restoreTime is how long the clients run during and after a restore.
const restoreTime = time.Second

const (
	// restoreLock is the item of the lock that is held during the restore.
	restoreLock = "restore/lock"
	// From the feature level restoreLevel on, a restore keeps held locks and skips at
	// least leastRestoreJump revisions.
	restoreLevel, leastRestoreJump = 3, 1 << 30
)

// Return is the result of restoring a backup under load at the end of a run.
type Return struct {
	// From is the index of the restore phase's first event. Checkers that do not model a restore
	// see only the earlier events.
	From int `json:"from"`
	// Problem says why the restore failed or the nodes did not converge afterwards. It is empty on
	// success.
	Problem string `json:"problem,omitempty"`
	// Dumps are the nodes' trees after the restore.
	Dumps []history.Dump `json:"dumps,omitempty"`
}

// restore restores the chosen backup. It returns nil if there is none.
func (h *Harness) restore(ctx context.Context) *Return {
	if h.backup.file == nil {
		return nil
	}
	back := &Return{From: len(h.recorder.Events())}
	var clients sync.WaitGroup
	working, stop := context.WithTimeout(ctx, restoreTime)
	defer stop()
	clients.Go(func() { h.load.work(ctx, working, stop, 0) })
	time.Sleep(restoreTime / 4)
	ids := h.nodes()
	node := ids[h.random(restoreStream).IntN(len(ids))]
	token := h.lockForRestore(ctx, node)
	request := h.recorder.Invoke(backupProcess-1, history.Request{Workload: backupWorkload, Function: history.Restore, Node: node})
	kind, answer := h.client.Restore(ctx, request.Node, h.backup.file)
	if kind == history.OK {
		answer.Whole = h.backup.root
	}
	h.recorder.Complete(backupProcess-1, request, kind, answer)
	clients.Wait()
	if kind != history.OK {
		back.Problem = fmt.Sprintf("restoring a backup through node %s failed: %s %s", request.Node, answer.Code, answer.Detail)
		return back
	}
	_, dumps, err := h.readBack(ctx)
	if err != nil {
		back.Problem = "after restoring a backup: " + err.Error()
	}
	back.Dumps = dumps
	if token > 0 && len(dumps) > 0 {
		if _, held := dumps[0].Items[restoreLock]; !held {
			back.Problem = "the restore removed a held lock; want it kept"
		} else if answer.Revision < token+leastRestoreJump {
			back.Problem = fmt.Sprintf("the restore advanced the revision from %d only to %d; want it to skip any revision that a lost cluster may have issued", token, answer.Revision)
		}
	}
	return back
}

// lockForRestore acquires a lock that the backup lacks, and returns its token. It
// returns 0 if that fails, or if the cluster's feature level does not protect locks.
func (h *Harness) lockForRestore(ctx context.Context, node string) uint64 {
	if status, err := h.client.Status(ctx, node); err != nil || status.Level < restoreLevel {
		return 0
	}
	kind, answer := h.do(ctx, backupProcess-2, history.Request{
		Workload: backupWorkload, Function: history.Insert, Node: node, Item: restoreLock, TTL: time.Hour,
	})
	if kind != history.OK {
		return 0
	}
	return answer.Revision
}

// findings returns the violations after the restore.
func (b *Return) findings() []checker.Finding {
	if b.Problem != "" {
		return []checker.Finding{{Rule: "restore", Text: b.Problem}}
	}
	return checker.Agreement(b.Dumps)
}
