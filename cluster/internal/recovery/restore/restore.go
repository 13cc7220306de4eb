// Package restore replaces a cluster's state with a backup. It uploads the backup through the log in parts, has the
// nodes build the new tree in the background, and chooses the new revision. Large reverts use its [Stager] too.
package restore

import (
	"context"
	"fmt"
	"io"
	"time"

	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// Restorer implements cluster.Node.Restore.
type Restorer struct {
	// Cluster is the cluster's name, and Opened is when this node started.
	Cluster string
	Opened  time.Time
	Applied *applied.Publisher
	Levels  *leadertask.Raiser
	Memory  *memory.Monitor
	Stager  *Stager
	// Steps may be nil.
	Steps *progress.Tracker
}

// Restore uploads b and applies it if the conditions hold. It returns the state machine's response, which may
// be a rejection. observe may be nil.
func (r *Restorer) Restore(ctx context.Context, b Backup, observe func(arrived, total int64), conditions []protocol.Condition) (protocol.Answer, error) {
	if err := r.Levels.Await(ctx, fsm.Backup{Lives: b.Lifetimes}.Level()); err != nil {
		return protocol.Answer{}, err
	}
	step := r.Steps.Begin("measuring the backup to restore", progress.Bytes, 0)
	defer step.End()
	if err := r.checkFits(b); err != nil {
		return protocol.Answer{}, err
	}
	total, err := b.WriteTo(step.Writer(&measurer{progress: observe, reported: time.Now()}))
	if err != nil {
		return protocol.Answer{}, err
	}
	// b must not be used after it is staged, so that its memory is free while the restore is applied.
	origin := backupOrigin{b.Cluster, b.Time, b.Tree.Revision()}
	report := func(arrived int64) {
		step.Set(arrived, total)
		if observe != nil {
			observe(arrived, total)
		}
	}
	step.Next("uploading the backup to the members", progress.Bytes, total)
	parts, err := r.Stager.Stage(ctx, func(w io.Writer) error {
		_, err := b.WriteTo(w)
		return err
	}, report)
	if err != nil {
		return protocol.Answer{}, err
	}
	step.Next("restoring the uploaded backup", progress.Uncounted, 0)
	body, err := r.restoreCommand(origin, parts, conditions)
	if err == nil {
		err = r.Stager.Prepare(ctx, protocol.KindPrepareRestore, body, func() { report(total) })
	}
	if err != nil {
		return protocol.Answer{}, err
	}
	return r.Stager.Commit(ctx, protocol.KindRestoreAt, body)
}

// measuringInterval is how often a restore reports progress while it measures its backup.
const measuringInterval = time.Second

// measurer discards its input, and reports the size so far as the total of an upload that has not begun.
// Encoding gigabytes takes longer than a caller's idle timeout.
type measurer struct {
	// progress may be nil.
	progress func(arrived, total int64)
	reported time.Time
	bytes    int64
}

// Write implements io.Writer.
func (m *measurer) Write(p []byte) (int, error) {
	m.bytes += int64(len(p))
	if m.progress != nil && time.Since(m.reported) >= measuringInterval {
		m.reported = time.Now()
		m.progress(0, m.bytes)
	}
	return len(p), nil
}

// checkFits returns an error if the state after restoring b would exceed the memory limit. The leased
// items that a restore keeps have a headroom of their own, so that locks do not prevent it.
func (r *Restorer) checkFits(b Backup) error {
	state, backup := r.Applied.State(), fsm.Backup{Tree: b.Tree, Lives: b.Lifetimes}
	u, limit := r.Memory.Usage(), r.Memory.RestoreLimit()
	needs := state.RestoredMemory(backup, limit+u.Headroom())
	if needs > limit && (needs > limit+u.Headroom() || backup.Memory() > limit) {
		return fmt.Errorf("the backup and the leased items that a restore keeps need at least %d bytes of memory, too much for member %s: %w",
			needs, u.LimitedBy, u.Full(needs))
	}
	return nil
}

// backupOrigin says where and when a backup was taken.
type backupOrigin struct {
	cluster  string
	time     time.Time
	revision uint64
}

// restoreCommand returns the body of the protocol.KindRestoreAt that applies the staged backup b.
func (r *Restorer) restoreCommand(b backupOrigin, parts protocol.Parts, conditions []protocol.Condition) ([]byte, error) {
	// A cluster that replaces a lost one usually has the same name and ID, but its nodes
	// were started after the backup was taken.
	own := b.cluster == r.Cluster && b.time.After(r.Opened) && b.revision <= r.Applied.Tree().Revision()
	point := protocol.RestorePoint{Floor: revisionFloor(time.Now(), b.time, b.revision), Foreign: !own}
	return protocol.EncodeRestoreAt(parts, point, conditions)
}
