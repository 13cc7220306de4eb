package cluster

import (
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"example.com/gstate/transport"
)

// Metrics returns what this node measures, always the same metrics in the same
// order. OPERATING.md documents them one by one. They cost each batch of writes about
// half a microsecond (BenchmarkMeasuring). It waits for no other node, and may be called at
// any time, also when the node has ended.
func (n *Node) Metrics() []Metric {
	return slices.Concat(n.writeMetrics(), n.clusterMetrics(), n.stateMetrics(), n.diskMetrics(), n.networkMetrics(), runtimeMetrics())
}

func (n *Node) writeMetrics() []Metric {
	o := n.outbox
	writes, bytes := o.waiting()
	stages := []Sample{o.waits.times(), o.forwards.times(), n.proposer.commits.times(), o.applies.times()}
	for i, stage := range []string{"queue", "forward", "commit", "apply"} {
		stages[i].Label = stage
	}
	return []Metric{
		distribution("gstate_write_seconds", "Time that writes made on this node took until they were applied here.", o.all.times()),
		{Name: "gstate_write_stage_seconds", Help: "The same by stage. Of commit, the leader tells for the writes of all members.", Kind: Histogram, Label: "stage", Samples: stages},
		{Name: "gstate_write_failures_total", Help: "Writes made on this node that ended with an error.", Kind: Counter, Label: "reason", Samples: o.failures.samples()},
		gauge("gstate_queue_writes", "Writes that wait on this node to be sent to the leader.", writes),
		gauge("gstate_queue_bytes", "Their size.", bytes),
		distribution("gstate_entry_writes", "Writes that this node, as the leader, has proposed together: one entry of the log, unless they exceed 128 KiB.", n.proposer.sizes.sizes()),
	}
}

func (n *Node) clusterMetrics() []Metric {
	status := n.Status()
	lag := Metric{Name: "gstate_member_lag_entries", Kind: Gauge, Label: "member",
		Help: "Committed entries that another member has yet to store, as the leader knows."}
	silence := Metric{Name: "gstate_member_silence_seconds", Kind: Gauge, Label: "member",
		Help: "Time since another member has answered the leader."}
	for _, member := range n.Members() {
		if member.Self || status.Leader != n.cfg.ID {
			continue
		}
		silent := min(time.Since(member.LastContact), n.leadership.lasts())
		lag.Samples = append(lag.Samples, Sample{Label: member.ID, Value: float64(member.Behind)})
		silence.Samples = append(silence.Samples, Sample{Label: member.ID, Value: silent.Seconds()})
	}
	return []Metric{
		state("gstate_ready", "1 while this node knows a leader and has caught up with it once.", status.Ready),
		state("gstate_leading", "1 while this node leads.", status.Role == RoleLeader),
		gauge("gstate_leaderless_seconds", "Time since this node has known no leader, 0 while it knows one.", n.leadership.leaderless().Seconds()),
		gauge("gstate_term", "Raft's term. It rises with each election.", status.Term),
		counter("gstate_leader_changes_total", "Leaders that this node has come to know.", n.leadership.leaders.Load()),
		counter("gstate_elections_total", "Times that this node heard of no leader and stood for election.", n.leadership.candidacies.Load()),
		lag,
		silence,
	}
}

func (n *Node) stateMetrics() []Metric {
	now := n.progress.now()
	watches, queries := n.hub.counts()
	taken := 0.0
	for _, quota := range n.Quotas() {
		taken = max(taken, quota.Share())
	}
	return []Metric{
		gauge("gstate_revision", "Revision of this node's tree.", now.Tree.Revision()),
		gauge("gstate_items", "Items in the tree.", now.Tree.Len()),
		gauge("gstate_state_bytes", "Bytes of their keys and values, as quotas count them. In memory each item takes about 150 more.", now.Tree.Root().Bytes()),
		gauge("gstate_feature_level", "Feature level of the cluster. It rises when all members run a release that knows the next.", uint64(now.Level)),
		gauge("gstate_quota_taken_ratio", "How much of a quota is taken, where most is: 1 is all of it.", taken),
		gauge("gstate_sessions", "Sessions of instances that the cluster remembers.", now.Sessions),
		gauge("gstate_watches", "Watches, views and indexes on this node.", watches),
		gauge("gstate_watched_queries", "Different queries that they are about.", queries),
		distribution("gstate_apply_seconds", "Time that batches of committed entries took to be applied.", n.applier.applies.times()),
	}
}

func (n *Node) diskMetrics() []Metric {
	status, made := n.Status(), n.stores.covered.made.Load()
	return []Metric{
		distribution("gstate_log_write_seconds", "Time that entries took to be written to the log and flushed to disk.", n.stores.stored.writes.times()),
		gauge("gstate_log_entries", "Entries in the log.", n.stores.entries()),
		gauge("gstate_log_file_bytes", "Size of the log's files.", n.logFileBytes()),
		gauge("gstate_disk_free_bytes", "Room that is left where the data folder is, 0 if that cannot be told.", status.DiskFree),
		state("gstate_disk_low", "1 while that is less than the limit at which this node warns. With a full disk it stores nothing.", status.DiskLow),
		gauge("gstate_commit_index", "Last entry that this node knows to be committed.", status.CommitIndex),
		gauge("gstate_applied_index", "Last entry with writes that this node has applied.", status.AppliedIndex),
		gauge("gstate_snapshot_index", "Last entry that a snapshot on this node covers.", status.SnapshotIndex),
		timestamp("gstate_snapshot_timestamp_seconds", "Unix time at which the last snapshot was completed, or of the start.", made.at),
		gauge("gstate_snapshot_duration_seconds", "Time that it took, 0 before the first since the start.", made.took.Seconds()),
		gauge("gstate_snapshot_bytes", "Size of the newest snapshot, 0 without one.", made.bytes),
	}
}

// logFileBytes returns the size of the log's files, 0 where Tune has given the store.
func (n *Node) logFileBytes() (size int64) {
	// A file may go while the folder is read, which is no error.
	_ = filepath.WalkDir(filepath.Join(n.cfg.Dir, n.cfg.Storage.name()), func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}

func (n *Node) networkMetrics() []Metric {
	stats := n.transport.Stats()
	certificate := Metric{Name: "gstate_certificate_expiry_timestamp_seconds", Kind: Gauge,
		Help: "Unix time at which this node's certificate ends. There is no value without one."}
	if secure, ok := n.cfg.Network.(transport.TLS); ok {
		certificate = timestamp(certificate.Name, certificate.Help, secure.Expires())
	}
	return []Metric{
		certificate,
		gauge("gstate_connections", "Connections with other members.", stats.Conns),
		counter("gstate_received_bytes_total", "Bytes that came from other members.", stats.Received),
		counter("gstate_sent_bytes_total", "Bytes that went to other members.", stats.Sent),
	}
}
