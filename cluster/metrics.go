package cluster

import (
	"cmp"
	"io/fs"
	"math"
	"path/filepath"
	"runtime/metrics"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/membership/mirror"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// Metrics returns this node's metrics, always the same ones in the same order;
// docs/metrics.md lists them. It does not contact other members, and may be called
// after the node has stopped. Package cluster/web serves the metrics to Prometheus.
func (n *Node) Metrics() []Metric {
	status, part := n.Status(), n.part.stats()
	return slices.Concat(n.writeMetrics(part), n.clusterMetrics(status), n.zoneMetrics(), n.stateMetrics(part), n.memoryMetrics(),
		diskMetrics(status, part), n.historyMetrics(part.history), n.backupMetrics(status.Backup), mirrorMetrics(status, part),
		n.networkMetrics(part.network), n.refusalMetrics(), n.runtimeMetrics())
}

// partStats has the figures that come from a node's part. Those that it lacks are zero or nil.
type partStats struct {
	commits, entrySizes, applies, logWrites *histogram.Histogram

	logEntries   uint64
	logFileBytes int64
	snapshot     storage.SnapshotStats
	history      history.Stats
	network      transport.Stats

	mirrors              []mirror.Report
	snapshotsSent, moves uint64
	mirroring            bool
}

func (n *memberPart) stats() partStats {
	s := partStats{
		commits: &n.proposer.Commits, entrySizes: &n.proposer.Sizes, applies: &n.applier.Applies,
		logFileBytes: n.logFileBytes(), history: n.recorded.Stats(), network: n.transport.Stats(), mirrors: n.mirrors.Reports(),
	}
	s.logEntries, s.logWrites, s.snapshot = n.stores.Stats()
	s.snapshotsSent, _ = n.mirrors.SnapshotsSent()
	return s
}

func (n *mirrorPart) stats() partStats {
	return partStats{
		applies: &n.follower.Applies, snapshot: storage.SnapshotStats{At: n.opened}, network: n.link.Stats(),
		moves: n.follower.State().Moves, mirroring: true,
	}
}

func (n *Node) writeMetrics(part partStats) []Metric {
	o := n.outbox
	writes, bytes := o.Waiting()
	var failures []Sample
	for reason, count := range o.Failures() {
		failures = append(failures, Sample{Label: reason, Value: float64(count)})
	}
	stages := []Sample{durations(&o.Waits), durations(&o.Forwards), durations(part.commits), durations(&o.Applies)}
	for i, stage := range []string{"queue", "forward", "commit", "apply"} {
		stages[i].Label = stage
	}
	return []Metric{
		distribution("gstate_write_seconds", "Latency of writes submitted on this node, until they are applied on this node.", durations(&o.All)),
		{Name: "gstate_write_stage_seconds", Help: "Write latency by stage. The leader reports the commit stage for the writes of all members.", Kind: Histogram, Label: "stage", Samples: stages},
		{Name: "gstate_write_failures_total", Help: "Writes submitted on this node that failed, by reason.", Kind: Counter, Label: "reason", Samples: failures},
		gauge("gstate_queue_writes", "Writes queued on this node to be sent to the leader.", writes),
		gauge("gstate_queue_bytes", "Size in bytes of the writes queued on this node.", bytes),
		distribution("gstate_entry_writes", "Writes per batch proposed by this node as leader. A batch is one log entry unless it exceeds 128 KiB.", buckets(part.entrySizes, 0, 13, 1)),
	}
}

func (n *Node) clusterMetrics(status Status) []Metric {
	leaders, candidacies := n.leaders.Counts()
	lag := Metric{Name: "gstate_member_lag_entries", Kind: Gauge, Label: "member",
		Help: "Committed log entries that a member has not stored yet. Reported by the leader only."}
	silence := Metric{Name: "gstate_member_silence_seconds", Kind: Gauge, Label: "member",
		Help: "Time since a member last responded to the leader. Reported by the leader only."}
	for _, member := range n.Members() {
		if member.Self || status.Role != RoleLeader {
			continue
		}
		silent := min(time.Since(member.LastContact), n.leaders.SinceChange())
		lag.Samples = append(lag.Samples, Sample{Label: member.ID, Value: float64(member.Behind)})
		silence.Samples = append(silence.Samples, Sample{Label: member.ID, Value: silent.Seconds()})
	}
	return []Metric{
		boolGauge("gstate_conflict", "1 if this node has recently met a second cluster or a second process with its ID, otherwise 0.", status.Conflict != ""),
		boolGauge("gstate_ready", "1 if this node can serve writes and linearizable reads, otherwise 0.", status.Ready),
		boolGauge("gstate_leading", "1 if this node is the leader, otherwise 0.", status.Role == RoleLeader),
		gauge("gstate_leaderless_seconds", "Time for which this node has had no leader, or 0 if it has one.", n.leaders.Leaderless().Seconds()),
		gauge("gstate_term", "Current Raft term. It increases with each election.", status.Term),
		counter("gstate_leader_changes_total", "Leader changes seen by this node.", leaders),
		counter("gstate_elections_total", "Times this node became a candidate.", candidacies),
		lag,
		silence,
	}
}

// zoneMetrics returns metrics that have no samples unless nodes have zones.
func (n *Node) zoneMetrics() []Metric {
	var own, members, voters, critical []Sample
	if n.cfg.Zone != "" {
		own = []Sample{{Label: n.cfg.Zone, Value: 1}}
	}
	for _, zone := range ZonesOf(n.Members()) {
		members = append(members, Sample{Label: zone.Name, Value: float64(zone.Members)})
		voters = append(voters, Sample{Label: zone.Name, Value: float64(zone.Voters)})
		critical = append(critical, Sample{Label: zone.Name, Value: float64(peer.Flag(zone.Critical))})
	}
	byZone := func(name, help string, samples []Sample) Metric {
		return Metric{Name: name, Help: help, Kind: Gauge, Label: "zone", Samples: samples}
	}
	return []Metric{
		byZone("gstate_zone_info", "1 for the zone of this node.", own),
		byZone("gstate_zone_members", "Members in a zone, including those that are down.", members),
		byZone("gstate_zone_voters", "Voters in a zone, including those that are down.", voters),
		byZone("gstate_zone_critical", "1 if the voters outside a zone are too few for a quorum, otherwise 0. It assumes that they are all running.", critical),
	}
}

func (n *Node) stateMetrics(part partStats) []Metric {
	state := n.applied.State()
	watches, queries := n.watches.Counts()
	taken := 0.0
	for quota := range n.quotaUses {
		taken = max(taken, quota.Share())
	}
	return []Metric{
		gauge("gstate_revision", "Revision of this node's tree.", state.Tree.Revision()),
		gauge("gstate_items", "Items in the tree.", state.Tree.Len()),
		gauge("gstate_state_bytes", "Size of all keys and values, as counted by quotas. Excludes the memory overhead of each item.", state.Tree.Root().Bytes()),
		gauge("gstate_feature_level", "Feature level of the cluster. It increases when all members run a release that supports a higher level.", uint64(state.Level)),
		gauge("gstate_quota_taken_ratio", "Highest usage of any quota, as a fraction of its limit. 1 means full.", taken),
		n.settingMetric(),
		gauge("gstate_sessions", "Client sessions in the replicated state.", state.Sessions),
		counter("gstate_on_leave_failures_total", "Deleted items whose on-leave operations failed, and so were not applied. A restart counts those in the log again.", n.droppedLeaves.total.Load()),
		gauge("gstate_watches", "Active watches, views and indexes on this node.", watches),
		gauge("gstate_watched_queries", "Distinct queries among the watches, views and indexes on this node.", queries),
		distribution("gstate_apply_seconds", "Time to apply a batch of committed log entries.", durations(part.applies)),
	}
}

func (n *Node) memoryMetrics() []Metric {
	m, work := n.Memory(), n.account.Stats()
	used := Metric{Name: "gstate_memory_work_bytes", Kind: Gauge, Label: "kind", Help: "Estimated memory that requests, watches, snapshots, queued writes and idempotency keys hold beside the state, by kind."}
	for kind, bytes := range work.Used {
		used.Samples = append(used.Samples, Sample{Label: account.Kind(kind).String(), Value: float64(bytes)})
	}
	return []Metric{
		gauge("gstate_memory_budget_bytes", "Memory budget of this node.", m.Budget),
		gauge("gstate_memory_state_bytes", "Estimated memory taken by the items and their lifetimes.", m.State),
		gauge("gstate_memory_limit_bytes", "Size of the state in memory at which writes that grow it are rejected.", m.Limit),
		used,
		gauge("gstate_memory_work_limit_bytes", "Memory beside the state beyond which work waits or is rejected.", work.Capacity),
		gauge("gstate_memory_waiting_requests", "Requests that are waiting for memory.", work.Waiting),
		counter("gstate_memory_rejected_total", "Requests and watches that were rejected for lack of memory.", work.Rejected),
		counter("gstate_memory_shed_total", "Requests and watches that were ended to free memory.", work.Shed),
	}
}

func diskMetrics(status Status, part partStats) []Metric {
	snapshot := part.snapshot
	return []Metric{
		distribution("gstate_log_write_seconds", "Time to append entries to the Raft log, including fsync.", durations(part.logWrites)),
		gauge("gstate_log_entries", "Entries in the Raft log.", part.logEntries),
		gauge("gstate_log_file_bytes", "Size of the Raft log on disk.", part.logFileBytes),
		gauge("gstate_disk_free_bytes", "Free space on the file system of the data directory, or 0 if unknown.", status.DiskFree),
		boolGauge("gstate_disk_low", "1 if free disk space is below the warning threshold, otherwise 0.", status.DiskLow),
		gauge("gstate_commit_index", "Index of the last log entry that this node knows to be committed.", status.CommitIndex),
		gauge("gstate_applied_index", "Index of the last log entry applied to this node's state machine.", status.AppliedIndex),
		gauge("gstate_snapshot_index", "Index of the last log entry covered by a snapshot on this node.", status.SnapshotIndex),
		timestamp("gstate_snapshot_timestamp_seconds", "Unix time of the last completed snapshot, or of the node's start if there has been none since.", snapshot.At),
		gauge("gstate_snapshot_duration_seconds", "Duration of the last snapshot, or 0 if there has been none since the node started.", snapshot.Took.Seconds()),
		gauge("gstate_snapshot_bytes", "Size of the newest snapshot, or 0 if there is none.", snapshot.Bytes),
	}
}

// logFileBytes returns the size of the log's files, or 0 if Tune supplied the store.
func (n *memberPart) logFileBytes() (size int64) {
	if n.cfg.Dir == "" {
		return 0
	}
	// Files may be deleted during the walk, so errors are ignored.
	_ = filepath.WalkDir(n.cfg.Storage.backend().Path(n.cfg.Dir), func(_ string, entry fs.DirEntry, err error) error {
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

func (n *Node) networkMetrics(stats transport.Stats) []Metric {
	certificate := Metric{Name: "gstate_certificate_expiry_timestamp_seconds", Kind: Gauge,
		Help: "Unix time at which this node's TLS certificate or a CA in its chain expires, whichever is first. Absent without TLS."}
	if secure, ok := n.cfg.Network.(transport.TLS); ok {
		certificate = timestamp(certificate.Name, certificate.Help, secure.Expires())
	}
	return []Metric{
		certificate,
		gauge("gstate_connections", "Open connections to other members.", stats.Conns),
		counter("gstate_received_bytes_total", "Bytes received from other members.", stats.Received),
		counter("gstate_sent_bytes_total", "Bytes sent to other members.", stats.Sent),
	}
}

func (n *Node) historyMetrics(stats history.Stats) []Metric {
	state := n.applied.State()
	lag := Metric{Name: "gstate_history_cursor_lag_revisions", Kind: Gauge, Label: "cursor",
		Help: "Revisions by which a cursor, such as that of a reaction, is behind this node's tree."}
	for _, cursor := range state.Cursors() {
		lag.Samples = append(lag.Samples, Sample{Label: cursor.Path.String(), Value: float64(state.Tree.Revision() - cursor.Revision)})
	}
	return []Metric{
		gauge("gstate_history_oldest_revision", "Oldest revision that this node serves.", n.history.Oldest()),
		gauge("gstate_history_bytes", "Size of this node's stored history.", stats.Bytes),
		lag,
		gauge("gstate_history_held_ratio", "Size of the history after the slowest cursor, as a fraction of the hard limit. Changes are lost at 1.", stats.Held),
		counter("gstate_history_cursor_overruns_total", "Times this node dropped history that a cursor still needed.", stats.Overruns),
		counter("gstate_history_damage_total", "Files of the history that this node could not read or write.", stats.Damaged),
	}
}

// mirrorLag returns the largest lag among the node's mirrors, in entries and in time.
func (s partStats) mirrorLag() (behind uint64, delay time.Duration) {
	for _, report := range s.mirrors {
		behind, delay = max(behind, report.Behind), max(delay, report.Delay)
	}
	return behind, delay
}

func mirrorMetrics(status Status, part partStats) []Metric {
	var staleness time.Duration
	if part.mirroring {
		staleness = status.Staleness
	}
	behind, delay := part.mirrorLag()
	return []Metric{
		gauge("gstate_mirrors", "Mirrors that follow this member.", len(part.mirrors)),
		gauge("gstate_mirror_lag_entries", "Log entries by which the slowest mirror of this member is behind it.", behind),
		gauge("gstate_mirror_lag_seconds", "Delay of the slowest mirror of this member.", delay.Seconds()),
		counter("gstate_mirror_snapshots_total", "Snapshots that this member sent to new or slow mirrors.", part.snapshotsSent),
		boolGauge("gstate_mirroring", "1 if this node is a mirror, otherwise 0.", part.mirroring),
		gauge("gstate_mirror_staleness_seconds", "Age of this mirror's state, or 0 if it is current or this node is a member.", staleness.Seconds()),
		counter("gstate_mirror_moves_total", "Times this mirror reconnected or moved to another member.", part.moves),
	}
}

// Metric is one of a node's metrics with its current samples. Names, kinds and
// units follow Prometheus conventions, but any monitoring system can use them.
type Metric struct {
	// Name is the metric's name, such as gstate_write_seconds. The names of counters
	// end in _total.
	Name string
	// Help is a short description.
	Help string
	// Kind is the metric's type.
	Kind MetricKind
	// Label is the name of the label that distinguishes the samples, such as
	// "member". It is empty if the metric has no label.
	Label string
	// Samples has one sample per label value. It may be empty.
	Samples []Sample
}

// MetricKind is the type of a metric, as defined by Prometheus.
type MetricKind string

// Values of [MetricKind]. A node's counters and histograms start at 0 when it is
// opened.
const (
	Counter   MetricKind = "counter"
	Gauge     MetricKind = "gauge"
	Histogram MetricKind = "histogram"
)

// Sample is one value of a metric.
type Sample struct {
	// Label is the value of the metric's label.
	Label string
	// Value is the value of a counter or gauge, or the sum of a histogram's
	// observations.
	Value float64
	// Buckets are a histogram's cumulative buckets, in ascending order. The last has
	// the bound +Inf and counts all observations.
	Buckets []Bucket
}

// Bucket is a cumulative histogram bucket.
type Bucket struct {
	// UpTo is the inclusive upper bound.
	UpTo float64
	// Count is the number of observations less than or equal to UpTo.
	Count uint64
}

func counter(name, help string, value uint64) Metric {
	return Metric{Name: name, Help: help, Kind: Counter, Samples: []Sample{{Value: float64(value)}}}
}

func gauge[N int | int64 | uint64 | float64](name, help string, value N) Metric {
	return Metric{Name: name, Help: help, Kind: Gauge, Samples: []Sample{{Value: float64(value)}}}
}

// timestamp returns a gauge of Unix time. Prometheus convention is to export the time of an event
// rather than its age.
func timestamp(name, help string, at time.Time) Metric {
	return gauge(name, help, float64(at.UnixMilli())/1000)
}

// boolGauge returns a gauge that is 1 for true and 0 for false.
func boolGauge(name, help string, is bool) Metric { return gauge(name, help, peer.Flag(is)) }

func distribution(name, help string, counted Sample) Metric {
	return Metric{Name: name, Help: help, Kind: Histogram, Samples: []Sample{counted}}
}

// runtimeMetrics returns the Go runtime's metrics, which cover the whole process.
func (n *Node) runtimeMetrics() []Metric {
	samples := []metrics.Sample{
		{Name: "/sched/goroutines:goroutines"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(samples)
	return []Metric{
		counter("gstate_log_lines_dropped_total", "Lines that were not logged because the logger was blocked, too slow or closed.", n.logs.Dropped()),
		gauge("gstate_go_goroutines", "Goroutines in the process.", samples[0].Value.Uint64()),
		gauge("gstate_go_heap_bytes", "Heap memory held by live objects and by dead objects not yet collected.", samples[1].Value.Uint64()),
		gauge("gstate_go_memory_bytes", "Memory that the Go runtime has mapped from the operating system.", samples[2].Value.Uint64()),
		counter("gstate_go_gc_cycles_total", "Completed garbage collection cycles.", samples[3].Value.Uint64()),
		distribution("gstate_scheduling_delay_seconds", "Time for which a goroutine of this node waits for a CPU, measured four times a second.", durations(&n.scheduling.Delays)),
	}
}

// durations returns the sample of a histogram of durations, in seconds, from 64 µs to 17 s.
func durations(h *histogram.Histogram) Sample { return buckets(h, 6, 24, 1e-6) }

// buckets returns cumulative buckets with upper bounds from 2^first to 2^last, scaled by unit.
// A nil histogram is empty.
func buckets(h *histogram.Histogram, first, last int, unit float64) (s Sample) {
	h = cmp.Or(h, new(histogram.Histogram))
	for exponent := first; exponent <= last; exponent++ {
		s.Buckets = append(s.Buckets, Bucket{UpTo: math.Ldexp(unit, exponent), Count: h.Cumulative(exponent)})
	}
	count, sum := h.Totals()
	s.Buckets, s.Value = append(s.Buckets, Bucket{UpTo: math.Inf(1), Count: count}), float64(sum)*unit
	return s
}
