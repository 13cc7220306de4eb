package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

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
	// leastRestoreJump is the number of revisions that a restore skips at least.
	leastRestoreJump = 1 << 30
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
			back.Problem = fmt.Sprintf("the restore advanced the revision from %d only to %d; want it to skip any revision that the cluster before the restore may have issued", token, answer.Revision)
		}
	}
	return back
}

// lockForRestore acquires a lock that the backup lacks, and returns its token, or 0 if that fails.
func (h *Harness) lockForRestore(ctx context.Context, node string) uint64 {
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
