package harness

import (
	"context"
	"encoding/json"
	"time"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/internal/wait"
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
