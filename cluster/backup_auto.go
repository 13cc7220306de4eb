package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/setting"
)

const (
	// DefaultBackupEvery is the default of [BackupConfig].Every, and MinBackupEvery is its minimum.
	DefaultBackupEvery, MinBackupEvery = time.Hour, 100 * time.Millisecond
	// backupPollInterval is how often a follower asks the leader about the last backup.
	backupPollInterval = 5 * time.Second
)

// BackupConfig configures automatic backups. Give all members the same one. A mirror ignores it.
type BackupConfig struct {
	// To, if not nil, receives a backup from the leader after the cluster's first write, and then at
	// each interval in which the state has changed. A slow or failing store delays no write, and is
	// reported in Status.Backup. A cluster adds to another cluster's backups only if it has the same
	// name and was restored from one of them, or recovered from that cluster, even if further restores
	// or recoveries have followed. Otherwise a later restore could load the data of a drill or an
	// accidental bootstrap.
	To *backup.Archive
	// Every is that interval. The default is DefaultBackupEvery.
	Every time.Duration
	// RestoreFrom, if not nil, holds the backup that a cluster loads if it has never been written to.
	// Until the newest good backup is restored, as by Node.Restore, or the store is found empty,
	// the node is not ready, and reads and writes wait or fail with ErrNotReady. The node retries
	// while the store cannot be reached or decrypted. Calling Node.Restore also ends the wait.
	// The store counts as empty only if every member finds it so. The members must be able to write to
	// an empty backup.Dir, because they test with a hidden file that they share it.
	// Backups with another cluster name count only if the store has none with Config.Cluster.
	RestoreFrom *backup.Archive
}

func (c BackupConfig) problems() (p setting.Problems) {
	p.AddIf(c.Every != 0 && c.Every < MinBackupEvery, "{Backups.Every} is %v, the minimum is %v", c.Every, MinBackupEvery)
	p.AddIf(c.To != nil && c.To.Store == nil || c.RestoreFrom != nil && c.RestoreFrom.Store == nil, "field Backups has an archive without a Store")
	p.AddIf(c.To != nil && (c.To.Recent < 0 || c.To.Name != ""), "field Backups.To has a negative Recent, or names a single backup")
	return p
}

// BackupStatus describes the automatic backups. It is zero on a mirror and without [BackupConfig].To.
// A follower learns it from the leader every few seconds.
type BackupStatus struct {
	// Every is the interval between backups.
	Every time.Duration
	// Name, Taken and Revision describe the last good backup. They are zero if none is known.
	Name     string
	Taken    time.Time
	Revision uint64
	// Age is the time since that backup was last found intact and equal to the state, so it bounds
	// what a restore would lose. Without a backup, it is the time since Open, or 0 before the first write.
	Age time.Duration
	// Problem is why the last attempt failed, or that another cluster writes to the store, or empty.
	Problem string
}

// backupRecord is what the leader knows about the last backup, and the response to peer.KindBackup.
type backupRecord struct {
	Name     string    `json:"name"`
	Taken    time.Time `json:"taken"`
	Revision uint64    `json:"revision"`
	// Current is when the backup was last known to equal the state.
	Current time.Time `json:"current"`
	Problem string    `json:"problem"`
}

// backupTaker takes the automatic backups while its node is the leader. The store is the only durable
// record, so a new leader continues from its listing. Two leaders may overlap briefly, which is
// harmless: their backups have different names, and each deletes only what precedes its own.
type backupTaker struct {
	node     *Node
	archive  *backup.Archive
	every    time.Duration
	failures atomic.Uint64

	mu sync.Mutex
	// last is guarded by mu.
	last backupRecord
}

func newBackupTaker(n *Node) *backupTaker {
	if n.cfg.Mirror {
		return &backupTaker{node: n}
	}
	return &backupTaker{node: n, archive: n.cfg.Backups.To, every: cmp.Or(n.cfg.Backups.Every, DefaultBackupEvery)}
}

func (t *backupTaker) start() {
	if n := t.node; t.archive != nil {
		n.tasks.Go(t.follow)
		// Like Raft, a store can block on a hung disk, for which Close waits only so long.
		n.tasks.GoOnRaft(func(ctx context.Context) { n.leaders.WhileLeading(ctx, t.lead) })
	}
}

// update changes the record, and returns the result.
func (t *backupTaker) update(change func(*backupRecord)) backupRecord {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.last)
	return t.last
}

func (t *backupTaker) record() backupRecord { return t.update(func(*backupRecord) {}) }

// found records that e equaled the state at the given time, or later if that is known. A time in the
// future counts as unknown, because it would keep the age at 0 while backups fail.
func (t *backupTaker) found(e backup.Entry, at time.Time) backupRecord {
	if at.After(time.Now()) {
		at = time.Time{}
	}
	return t.update(func(r *backupRecord) {
		if r.Name != e.Name || at.After(r.Current) || r.Current.After(time.Now()) {
			r.Name, r.Taken, r.Revision, r.Current = e.Name, e.Time, e.Revision, at
		}
	})
}

func (t *backupTaker) status() BackupStatus {
	if t.archive == nil {
		return BackupStatus{}
	}
	r := t.record()
	s := BackupStatus{Every: t.every, Name: r.Name, Taken: r.Taken, Revision: r.Revision, Problem: r.Problem}
	if t.node.Tree().Revision() > 0 {
		s.Age = max(time.Since(cmp.Or(r.Current, t.node.opened)), 0)
	}
	return s
}

func (t *backupTaker) metrics(s BackupStatus) []Metric {
	age := gauge("gstate_backup_age_seconds", "Time since the last good backup was taken or found equal to the state. Absent without automatic backups.", s.Age.Seconds())
	if s.Every == 0 {
		age.Samples = nil
	}
	return []Metric{
		age,
		gauge("gstate_backup_interval_seconds", "Interval between automatic backups, or 0 without them.", s.Every.Seconds()),
		counter("gstate_backup_failures_total", "Failed attempts of this node to take a backup or to delete old ones.", t.failures.Load()),
	}
}

// serve responds to peer.KindBackup.
func (t *backupTaker) serve(context.Context, string, []byte) ([]byte, error) {
	if t.archive == nil {
		return nil, errors.New("it is not configured to take backups")
	}
	return json.Marshal(t.record())
}

// follow copies the leader's record until ctx is done.
func (t *backupTaker) follow(ctx context.Context) {
	for n := t.node; ctx.Err() == nil; lifecycle.Sleep(ctx, min(t.every, backupPollInterval)) {
		leader, err := n.leaders.Await(ctx)
		if err != nil || leader == n.cfg.ID {
			continue
		}
		var theirs backupRecord
		asking, cancel := context.WithTimeout(ctx, backupPollInterval)
		response, err := n.peers.Call(asking, leader, peer.KindBackup, nil)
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
func (t *backupTaker) lead(ctx context.Context) {
	// A cluster that was never written to has nothing to save, and its store must still mean a first start.
	_, _ = t.node.applied.Await(ctx, func(s fsm.State) bool { return s.Tree.Revision() > 0 })
	for pause := time.Second; ctx.Err() == nil; {
		wait, problem, err := t.backUpIfDue(ctx)
		if ctx.Err() != nil {
			return
		} else if err == nil {
			pause = time.Second
		} else {
			problem, wait, pause = err.Error(), min(pause, t.every), min(2*pause, 5*time.Minute)
			t.failures.Add(1)
			t.node.log.Error("automatic backup failed", "error", err, "retry_in", wait)
		}
		t.update(func(r *backupRecord) { r.Problem = problem })
		lifecycle.Sleep(ctx, wait)
	}
}

// backUpIfDue returns the time until the next backup is due, and a warning about the store or "".
func (t *backupTaker) backUpIfDue(ctx context.Context) (_ time.Duration, warning string, _ error) {
	n := t.node
	identity := n.Identity()
	if identity == "" {
		return 0, "", fmt.Errorf("%w: the cluster has no identity until all members are upgraded", ErrLevel)
	}
	source := hashOf(identity)
	all, err := t.archive.List(ctx)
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
			warning = "another cluster writes newer backups into this store, such as " + t.archive.Locate(entries[i].Name) +
				"; stop that cluster and delete its backups, because they can block a restore"
			n.log.Warn(warning)
		}
		if age := time.Since(t.found(latest, latest.Time).Current); age < t.every {
			return t.every - age, warning, nil
		}
	} else if err := t.checkDescent(ctx, source, all); err != nil {
		return 0, "", err
	}
	began := time.Now()
	state, err := n.reads.Read(ctx) // a deposed leader must not vouch for its state
	if err != nil {
		return 0, "", err
	}
	err = backup.ErrDamaged
	if state.Tree.Revision() == latest.Revision && t.settingsOf(state) == latest.Settings {
		if err = t.archive.Check(ctx, latest); err != nil && ctx.Err() == nil {
			n.log.Warn("replacing the last backup", "error", err)
		}
	}
	if err != nil {
		latest, err = t.save(ctx, source, latest)
	}
	if err != nil {
		return 0, "", err
	}
	t.found(latest, began)
	if err := t.archive.Prune(ctx, latest); err != nil && ctx.Err() == nil {
		t.failures.Add(1)
		n.log.Warn("old backups were not deleted", "error", err)
	}
	return t.every - time.Since(began), warning, nil
}

// checkDescent returns an error unless this cluster may add its first backup to entries. A backup
// without its checksum counts, because a restore loads it too.
func (t *backupTaker) checkDescent(ctx context.Context, source uint64, entries []backup.Entry) error {
	name, state := t.node.cfg.Cluster, t.node.applied.State()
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
		return fmt.Errorf("the store holds backups of another cluster, from which this one was not restored: back up to an empty store, or restore %s", t.archive.Locate(entries[i].Name))
	}
	return fmt.Errorf("the store holds backups of another cluster, whose name is not %q: back up to an empty store instead of that of %s", name, t.archive.Locate(entries[0].Name))
}

// allDamaged reports whether the store holds only truncated uploads, which no restore can load.
func (t *backupTaker) allDamaged(ctx context.Context) bool {
	ctx, job, done := t.node.account.Join(ctx)
	defer done()
	_, _, _, err := t.node.loadBackup(ctx, job, t.archive)
	return errors.Is(err, backup.ErrDamaged)
}

// recoveredFrom returns the Backup.Cluster with which a recovery restores the state of the cluster
// with the given backup.Entry.Source. It lets the recovered cluster continue that cluster's backups.
func recoveredFrom(source uint64) string { return fmt.Sprintf("recovered from %016x", source) }

// save stores a backup that sorts after previous, even if the clock that dated previous was ahead.
func (t *backupTaker) save(ctx context.Context, source uint64, previous backup.Entry) (e backup.Entry, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ctx, job, done := t.node.account.Join(ctx)
	defer done()
	job.OnShed(cancel) // a slow store must not keep an old tree at the expense of writes
	buffers := int64(backupBufferBytes)
	if store, ok := t.archive.Store.(interface{ BufferBytes() int64 }); ok {
		buffers += store.BufferBytes()
	}
	err := t.node.withBackup(ctx, buffers, func(state fsm.State, b Backup) (err error) {
		if earliest := previous.Time.Add(time.Millisecond); b.Tree.Revision() == previous.Revision && b.Time.Before(earliest) {
			b.Time = earliest
		}
		e = backup.Entry{Time: b.Time.Truncate(time.Millisecond), Revision: b.Tree.Revision(), Items: b.Tree.Len(), Source: source, Settings: t.settingsOf(state)}
		e.Cluster = hashOf(b.Cluster)
		e, err = t.archive.Save(ctx, e, b)
		return err
	})
	if err == nil {
		t.node.log.Info("backup saved", "name", e.Name, "bytes", e.Size)
	}
	return e, err
}

// settingsOf returns backup.Entry.Settings for a state.
func (t *backupTaker) settingsOf(s fsm.State) uint64 {
	return hashOf(s.Lives.Digest(), s.Settings.Digest(), t.archive.Recipients())
}

func hashOf(values ...any) uint64 {
	h := fnv.New64a()
	fmt.Fprintln(h, values...)
	return h.Sum64()
}
