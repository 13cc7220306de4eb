// Package autobackup implements cluster.BackupConfig. A [Taker] saves the leader's state to a store at intervals,
// and a [FirstRestore] loads the newest backup into a cluster that has never been written to.
package autobackup

import (
	"context"
	"fmt"
	"hash/fnv"
	"io"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/recovery/restore"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/internal/gunzip"
)

// Env is what both components need from their node.
type Env struct {
	component.Env
	// Cluster is the cluster's name.
	Cluster string
	Account *account.Account
	Memory  *memory.Monitor
	Reads   *readindex.Reader
}

// loadBackup is like archive.Load, and reserves the memory for the backup in job.
func (e *Env) loadBackup(ctx context.Context, job *account.Job, archive *backup.Archive) (b restore.Backup, name string, skipped []error, err error) {
	step := e.Steps.Begin("looking for a backup in the store", progress.Uncounted, 0)
	defer step.End()
	name, skipped, err = archive.Load(ctx, func(content io.Reader, size int64) (err error) {
		step.Next("downloading and verifying a backup", progress.Bytes, size)
		content, compressed, err := gunzip.Open(step.Reader(content))
		if err != nil {
			return err
		}
		needs := e.Memory.ReadLimit()
		if !compressed {
			needs = min(needs, size*account.RestoreGrowth)
		}
		if err = job.Reserve(ctx, account.Snapshots, needs-job.Held(account.Snapshots)); err == nil {
			b, err = restore.ReadBackup(content, e.Memory.ReadLimit())
		}
		return err
	})
	return b, name, skipped, err
}

func hashOf(values ...any) uint64 {
	h := fnv.New64a()
	fmt.Fprintln(h, values...)
	return h.Sum64()
}
