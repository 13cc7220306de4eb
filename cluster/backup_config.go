package cluster

import (
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/setting"
)

// DefaultBackupEvery is the default of [BackupConfig].Every, and MinBackupEvery is its minimum.
const DefaultBackupEvery, MinBackupEvery = time.Hour, 100 * time.Millisecond

// BackupConfig configures automatic backups. Give all members the same one. A mirror ignores it.
//
// What a new cluster with RestoreFrom does depends on what its members find in the store:
//
//   - If the store is empty on every member, and To has the same location, the cluster starts empty.
//   - If it is empty, and To is nil or has another location, the nodes retry, because the location is probably wrong.
//     The locations are compared as [backup.Archive.Locate] spells them, but any two paths of one directory are the same.
//     A Store of your own without a Locate method must be the same value in both, so use one Archive for them.
//   - If it has backups, the newest undamaged one is restored, even if its tree is empty. The members do not check that
//     they all see the same backups: the first member to restore uses the newest backup that it sees.
//   - The nodes retry if the store is missing or unreachable, cannot be decrypted, is a parent or a subdirectory of the
//     place that has the backups, or has only damaged or unrelated files. Their status says why.
//   - They also retry if it has backups of two clusters that ran side by side, so that the backup with the highest revision
//     is not the latest one. Restore one by hand, or delete the unwanted cluster's backups.
//   - If it is empty on some members only, or a member does not respond, the nodes retry until a member that sees the
//     backups restores them.
//   - If it is an empty directory that the members do not share, or cannot write to, the nodes retry, because the volume
//     may not be mounted.
//
// The members test that they share an empty directory by writing and deleting hidden files named .gstate-probe-*. You may
// delete one that a crash leaves behind. No probe is written to S3, or to another Store unless it embeds backup.Dir. If all
// members restart before the cluster's first write, they repeat the test, so all of them must be running again.
// Despite the test, a cluster can start empty in these cases, although backups exist elsewhere:
//
//   - To and RestoreFrom name the same wrong, empty location on all members: another bucket, prefix or volume, or a mount point
//     on a machine that they share. A node cannot distinguish that from a first start.
//   - The cluster has one member, which sees an empty mount point. That includes a first node that the others have yet to join.
//   - The leader lacks RestoreFrom, and so accepts writes without asking the other members.
//   - All followers lack RestoreFrom. They cannot look for the probe file, so the directory is not tested.
type BackupConfig struct {
	// To, if not nil, receives a backup from the leader after the cluster's first write, and then at
	// each interval in which the state has changed. A slow or failing store delays no write, and is
	// reported in Status.Backup. A cluster adds to another cluster's backups only if it has the same
	// name and was restored from one of them, or recovered from that cluster, even if up to 64 further restores
	// or recoveries have followed. Otherwise a later restore could load the data of a drill or an
	// accidental bootstrap.
	To *backup.Archive
	// Every is that interval. The default is DefaultBackupEvery.
	Every time.Duration
	// RestoreFrom, if not nil, holds the backup that a cluster loads if it has never been written to.
	// Until the newest good backup is restored, as by Node.Restore, or the store is found empty,
	// the node is not ready, and reads and writes wait or fail with ErrNotReady. The node retries
	// while the store cannot be reached or decrypted. Calling Node.Restore also ends the wait.
	// The store counts as empty only if every member finds it so, and To has the same location. The members
	// must be able to write to an empty backup.Dir, because they test with a hidden file that they share it.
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
