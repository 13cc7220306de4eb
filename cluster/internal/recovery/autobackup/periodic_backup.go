package autobackup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/recovery/restore"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/ctxutil"
)

// pollInterval is how often a follower asks the leader about the last backup.
const pollInterval = 5 * time.Second

// Status is documented at cluster.BackupStatus.
type Status struct {
	Every    time.Duration
	Name     string
	Taken    time.Time
	Revision uint64
	Age      time.Duration
	Problem  string

	RetentionProblem string
}

// backupRecord is what the leader knows about the last backup, and the response to peer.KindBackup.
type backupRecord struct {
	Name     string    `json:"name"`
	Taken    time.Time `json:"taken"`
	Revision uint64    `json:"revision"`
	// Current is when the backup was last known to equal the state.
	Current time.Time `json:"current"`
	Problem string    `json:"problem"`
	// RetentionProblem lasts until the next attempt to delete old backups, also under another leader.
	RetentionProblem string `json:"retention_problem,omitempty"`
}

// Taker takes the automatic backups while its node is the leader. The store is the only durable
// record, so a new leader continues from its listing. Two leaders may overlap briefly, which is
// harmless: their backups have different names, and each deletes only what precedes its own.
type Taker struct {
	Env
	// Archive receives a backup at the interval Every. If it is nil, the node takes none.
	Archive *backup.Archive
	Every   time.Duration
	// Opened is when the node started.
	Opened   time.Time
	Identity *bootid.Store
	// WithBackup calls write with the current state and its backup. Meanwhile it holds the memory for
	// encoding them, and for the given bytes of buffers.
	WithBackup func(ctx context.Context, buffers int64, write func(fsm.State, restore.Backup) error) error

	failures atomic.Uint64

	mu sync.Mutex
	// last is guarded by mu.
	last backupRecord
}

// Start starts the background tasks, which end with the node.
func (t *Taker) Start() {
	if t.Archive != nil {
		t.Tasks.Go(t.follow)
		// Like Raft, a store can block on a hung disk, for which Close waits only so long.
		t.Tasks.GoOnRaft(func(ctx context.Context) { t.Leaders.WhileLeading(ctx, t.lead) })
	}
}

// update changes the record, and returns the result.
func (t *Taker) update(change func(*backupRecord)) backupRecord {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.last)
	return t.last
}

func (t *Taker) record() backupRecord { return t.update(func(*backupRecord) {}) }

// found records that e equaled the state at the given time, or later if that is known. A time in the
// future counts as unknown, because it would keep the age at 0 while backups fail.
func (t *Taker) found(e backup.Entry, at time.Time) backupRecord {
	if at.After(time.Now()) {
		at = time.Time{}
	}
	return t.update(func(r *backupRecord) {
		if r.Name != e.Name || at.After(r.Current) || r.Current.After(time.Now()) {
			r.Name, r.Taken, r.Revision, r.Current = e.Name, e.Time, e.Revision, at
		}
	})
}

// Status returns what this node knows about the last backup.
func (t *Taker) Status() Status {
	if t.Archive == nil {
		return Status{}
	}
	r := t.record()
	s := Status{Every: t.Every, Name: r.Name, Taken: r.Taken, Revision: r.Revision, Problem: r.Problem, RetentionProblem: r.RetentionProblem}
	if t.Applied.Tree().Revision() > 0 {
		s.Age = max(time.Since(cmp.Or(r.Current, t.Opened)), 0)
	}
	return s
}

// Failures counts the failed attempts to take a backup or to delete old ones.
func (t *Taker) Failures() uint64 { return t.failures.Load() }

// Serve responds to peer.KindBackup.
func (t *Taker) Serve(context.Context, string, []byte) ([]byte, error) {
	if t.Archive == nil {
		return nil, errors.New("it is not configured to take backups")
	}
	return json.Marshal(t.record())
}

// follow copies the leader's record until ctx is done.
func (t *Taker) follow(ctx context.Context) {
	for ; ctx.Err() == nil; ctxutil.Sleep(ctx, min(t.Every, pollInterval)) {
		leader, err := t.Leaders.Await(ctx)
		if err != nil || leader == t.Self {
			continue
		}
		var theirs backupRecord
		asking, cancel := context.WithTimeout(ctx, pollInterval)
		response, err := t.Peers.Call(asking, leader, peer.KindBackup, nil)
		cancel()
		if err = cmp.Or(err, json.Unmarshal(response, &theirs)); err != nil {
			theirs.Problem = fmt.Sprintf("asking leader %s: %v", leader, err)
		}
		t.update(func(r *backupRecord) {
			if r.Problem = theirs.Problem; theirs.Name != "" {
				*r = theirs
			}
		})
	}
}

// lead takes backups until ctx is done.
func (t *Taker) lead(ctx context.Context) {
	// A cluster that was never written to has nothing to save, and its store must still mean a first start.
	_, _ = t.Applied.Await(ctx, func(s fsm.State) bool { return s.Tree.Revision() > 0 })
	for pause := time.Second; ctx.Err() == nil; {
		wait, problem, err := t.backUpIfDue(ctx)
		if ctx.Err() != nil {
			return
		} else if err == nil {
			pause = time.Second
		} else {
			problem, wait, pause = err.Error(), min(pause, t.Every), min(2*pause, 5*time.Minute)
			t.failures.Add(1)
			t.Log.Error("automatic backup failed", "error", err, "retry_in", wait)
		}
		t.update(func(r *backupRecord) { r.Problem = problem })
		ctxutil.Sleep(ctx, wait)
	}
}

// backUpIfDue returns the time until the next backup is due, and a warning about the store or "".
func (t *Taker) backUpIfDue(ctx context.Context) (_ time.Duration, warning string, _ error) {
	identity := t.Identity.Get()
	if identity == "" {
		return 0, "", fmt.Errorf("%w: the cluster has no identity until all members have been up at once with this release", errs.ErrLevel)
	}
	source := hashOf(identity)
	all, err := t.Archive.List(ctx)
	if err != nil {
		return 0, "", err
	}
	entries := slices.DeleteFunc(slices.Clone(all), func(e backup.Entry) bool { return !e.Verified })
	var latest backup.Entry
	if i := slices.IndexFunc(entries, func(e backup.Entry) bool { return e.Source == source }); i >= 0 {
		latest = entries[i]
		newer := func(e backup.Entry) bool {
			return e.Source != source && (e.Revision > latest.Revision || e.Time.After(latest.Time))
		}
		if i := slices.IndexFunc(entries, newer); i >= 0 {
			warning = "another cluster writes newer backups into this store, such as " + t.Archive.Locate(entries[i].Name) +
				"; stop that cluster and delete its backups, because they can block a restore"
			t.Log.Warn(warning)
		}
		if age := time.Since(t.found(latest, latest.Time).Current); age < t.Every {
			return t.Every - age, warning, nil
		}
	} else if err := t.checkDescent(ctx, source, all); err != nil {
		return 0, "", err
	}
	began := time.Now()
	state, err := t.Reads.Read(ctx) // a deposed leader must not vouch for its state
	if err != nil {
		return 0, "", err
	}
	err = backup.ErrDamaged
	if state.Tree.Revision() == latest.Revision && t.settingsOf(state) == latest.Settings {
		if err = t.Archive.Check(ctx, latest); err != nil && ctx.Err() == nil {
			t.Log.Warn("replacing the last backup", "error", err)
		}
	}
	if err != nil {
		latest, err = t.save(ctx, source, latest)
	}
	if err != nil {
		return 0, "", err
	}
	t.found(latest, began)
	t.prune(ctx, latest)
	return t.Every - time.Since(began), warning, nil
}

// prune deletes the backups that latest has made unnecessary, and records the result.
func (t *Taker) prune(ctx context.Context, latest backup.Entry) {
	err := t.Archive.Prune(ctx, latest)
	if ctx.Err() != nil {
		return
	}
	var problem string
	if err != nil {
		problem = err.Error()
		t.failures.Add(1)
		t.Log.Warn("old backups were not deleted", "error", err)
	}
	t.update(func(r *backupRecord) { r.RetentionProblem = problem })
}

// checkDescent returns an error unless this cluster may add its first backup to entries. A backup
// without its checksum counts, because a restore loads it too.
func (t *Taker) checkDescent(ctx context.Context, source uint64, entries []backup.Entry) error {
	name, state := t.Cluster, t.Applied.State()
	if slices.ContainsFunc(entries, func(e backup.Entry) bool {
		return e.Source == source ||
			e.Cluster == hashOf(name) && (state.RestoredFrom(name, uint64(e.Time.UnixMilli())) || state.RestoredFrom(recoveredFrom(e.Source), 0))
	}) {
		return nil
	}
	entries = slices.DeleteFunc(entries, func(e backup.Entry) bool { return e.Name == "" })
	if len(entries) == 0 || !slices.ContainsFunc(entries, func(e backup.Entry) bool { return e.Verified }) && t.allDamaged(ctx) {
		return nil
	}
	if i := slices.IndexFunc(entries, func(e backup.Entry) bool { return e.Cluster == hashOf(name) }); i >= 0 {
		return fmt.Errorf("the store holds backups of another cluster, from which this one was not restored: back up to an empty store, or restore %s", t.Archive.Locate(entries[i].Name))
	}
	return fmt.Errorf("the store holds backups of another cluster, whose name is not %q: back up to an empty store instead of that of %s", name, t.Archive.Locate(entries[0].Name))
}

// allDamaged reports whether the store holds only truncated uploads, which no restore can load.
func (t *Taker) allDamaged(ctx context.Context) bool {
	ctx, job, done := t.Account.Join(ctx)
	defer done()
	_, _, _, err := t.loadBackup(ctx, job, t.Archive)
	return errors.Is(err, backup.ErrDamaged)
}

// RecoveredFrom returns the Backup.Cluster with which a recovery restores the state of the cluster
// with the given identity. It lets the recovered cluster continue that cluster's backups.
func RecoveredFrom(identity string) string { return recoveredFrom(hashOf(identity)) }

// recoveredFrom is like RecoveredFrom for a backup.Entry.Source.
func recoveredFrom(source uint64) string { return fmt.Sprintf("recovered from %016x", source) }

// save stores a backup that sorts after previous, even if the clock that dated previous was ahead.
func (t *Taker) save(ctx context.Context, source uint64, previous backup.Entry) (e backup.Entry, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, job, done := t.Account.Join(ctx)
	defer done()
	job.OnShed(cancel) // a slow store must not keep an old tree at the expense of writes
	buffers := int64(restore.EncodeBytes)
	if store, ok := t.Archive.Store.(interface{ BufferBytes() int64 }); ok {
		buffers += store.BufferBytes()
	}
	err := t.WithBackup(ctx, buffers, func(state fsm.State, b restore.Backup) (err error) {
		if earliest := previous.Time.Add(time.Millisecond); b.Tree.Revision() == previous.Revision && b.Time.Before(earliest) {
			b.Time = earliest
		}
		e = backup.Entry{Time: b.Time.Truncate(time.Millisecond), Revision: b.Tree.Revision(), Items: b.Tree.Len(), Source: source, Settings: t.settingsOf(state)}
		e.Cluster = hashOf(b.Cluster)
		step := t.Steps.Begin("saving an automatic backup", progress.Bytes, 0)
		defer step.End()
		e, err = t.Archive.Save(ctx, e, countedBackup{b, step})
		return err
	})
	if err == nil {
		t.Log.Info("backup saved", "name", e.Name, "bytes", e.Size)
	}
	return e, err
}

// countedBackup reports to step how much of a backup was written.
type countedBackup struct {
	backup restore.Backup
	step   *progress.Step
}

// WriteTo implements [io.WriterTo].
func (c countedBackup) WriteTo(w io.Writer) (int64, error) {
	defer c.step.Next("reading an automatic backup back from the store", progress.Uncounted, 0)
	return c.backup.WriteTo(c.step.Writer(w))
}

// settingsOf returns backup.Entry.Settings for a state.
func (t *Taker) settingsOf(s fsm.State) uint64 {
	return hashOf(s.Lives.Digest(), s.Settings.Digest(), t.Archive.Recipients())
}
