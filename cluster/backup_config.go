package cluster

import (
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/setting"
)

// DefaultBackupEvery is the default of [BackupConfig].Every, and MinBackupEvery is its minimum.
const DefaultBackupEvery, MinBackupEvery = time.Hour, 100 * time.Millisecond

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
	// RetentionProblem is why the last attempt to delete old backups failed, or empty. New backups are
	// still taken, so the store grows. The leader tries again at each interval.
	RetentionProblem string
}

func (n *Node) backupMetrics(s BackupStatus) []Metric {
	age := gauge("gstate_backup_age_seconds", "Time since the last good backup was taken or found equal to the state. Absent without automatic backups.", s.Age.Seconds())
	if s.Every == 0 {
		age.Samples = nil
	}
	return []Metric{
		age,
		gauge("gstate_backup_interval_seconds", "Interval between automatic backups, or 0 without them.", s.Every.Seconds()),
		counter("gstate_backup_failures_total", "Failed attempts of this node to take a backup or to delete old ones.", n.backups.Failures()),
	}
}
