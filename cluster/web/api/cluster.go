package api

import "time"

// Status is the response to GET /v1/status. It describes one node.
type Status struct {
	// ID is the node's name, and Cluster is that of its cluster.
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	// Identity is random for each bootstrap of the cluster, and revisions are comparable only under
	// one identity. It is empty until the node has learned it.
	Identity string `json:"identity,omitempty"`
	// Zone is the failure domain in which the node runs, or empty.
	Zone string `json:"zone,omitempty"`
	// Role is "leader", "follower", "candidate", "mirror" or "stopped".
	Role string `json:"role"`
	// Leader is the ID of the leader known to the node, or empty. Term is the Raft term.
	Leader string `json:"leader"`
	Term   uint64 `json:"term"`
	// Ready reports that the node has caught up and can take traffic.
	Ready bool `json:"ready"`
	// Revision, Digest and Items describe the node's local tree. Nodes at the same revision have the same digest.
	// Remembered is the oldest revision that the node serves, and from which a watch can resume.
	Revision   uint64 `json:"revision"`
	Digest     string `json:"digest"`
	Remembered uint64 `json:"remembered"`
	Items      int    `json:"items"`
	// Level is the cluster's feature level, and KnownLevel the highest that the node supports.
	Level      uint64 `json:"level"`
	KnownLevel uint64 `json:"known_level"`
	// LevelHeldBack says why Level is below KnownLevel, and names the members that are the cause. A mirror omits it.
	LevelHeldBack string `json:"level_held_back,omitempty"`
	// CommitIndex, AppliedIndex and SnapshotIndex are indexes in the Raft log.
	CommitIndex   uint64 `json:"commit_index"`
	AppliedIndex  uint64 `json:"applied_index"`
	SnapshotIndex uint64 `json:"snapshot_index"`
	// DiskFree is in bytes. DiskLow reports that it is below the warning threshold.
	DiskFree uint64 `json:"disk_free"`
	DiskLow  bool   `json:"disk_low"`
	// SchedulingDelay is how long the node's goroutines wait for a CPU, in seconds. It is 0 unless the node is short of CPU time.
	SchedulingDelay float64 `json:"scheduling_delay,omitempty"`
	// Error is the failure that stopped the node, if any.
	Error string `json:"error"`
	// NotReady is why Ready is false, as GET /readyz reports it, or empty.
	NotReady string `json:"not_ready,omitempty"`
	// Progress says what the node has been busy with for more than 5 s, and how far that is. NotReady, if set, includes it.
	Progress string `json:"progress,omitempty"`
	// Conflict describes a second cluster, or a second process with the node's ID, that the node has met recently.
	Conflict string `json:"conflict,omitempty"`
	// Memory compares the size of the state with its limit.
	Memory Memory `json:"memory,omitzero"`
	// WorkMemory is the memory that the node uses beside the state.
	WorkMemory WorkMemory `json:"work_memory,omitzero"`
	// MemoryWarning is set while the state uses at least 80 % of its limit.
	MemoryWarning *MemoryWarning `json:"memory_warning,omitempty"`
	// Upstream is the ID of the member that a mirror follows, or empty while it is cut off.
	Upstream string `json:"upstream,omitempty"`
	// Staleness bounds the age of the node's state in seconds. It is 0 while the state is current.
	Staleness float64 `json:"staleness,omitempty"`
	// ServesStoredState reports that the node serves local reads although it has not caught up since it started. Its state may be old.
	ServesStoredState bool `json:"serves_stored_state,omitempty"`
	// Mirrors describes the mirrors that follow this member. It is zero if there are none.
	Mirrors MirrorSummary `json:"mirrors,omitzero"`
	// Backup is zero on a mirror, and without automatic backups.
	Backup BackupStatus `json:"backup,omitzero"`
}

// BackupStatus describes the automatic backups.
type BackupStatus struct {
	// Every is the interval between backups, and Age is the time since the last good one was taken or found equal
	// to the state. Both are in seconds.
	Every float64 `json:"every"`
	Age   float64 `json:"age"`
	// Name, Taken and Revision describe the last good backup. They are zero if none is known.
	Name     string    `json:"name,omitempty"`
	Taken    time.Time `json:"taken,omitzero"`
	Revision uint64    `json:"revision,omitempty"`
	// Problem is why the last attempt failed, or empty.
	Problem string `json:"problem,omitempty"`
	// RetentionProblem is why the last attempt to delete old backups failed, or empty.
	RetentionProblem string `json:"retention_problem,omitempty"`
}

// Memory compares the size of the state with the memory available for it, in bytes.
type Memory struct {
	// Budget is the node's memory budget.
	Budget int64 `json:"budget"`
	// State is the estimated heap size of the items. Writes that would grow it beyond
	// Limit fail with [CodeQuota].
	State int64 `json:"state"`
	Limit int64 `json:"limit"`
	// LimitedBy is the ID of the member whose budget sets Limit.
	LimitedBy string `json:"limited_by"`
}

// WorkMemory is the memory that a node's work holds beside the state, in bytes.
type WorkMemory struct {
	// Used is the sum of all kinds of work. Work waits or gets [CodeBusy] beyond Limit.
	Used  int64 `json:"used"`
	Limit int64 `json:"limit"`
	// Watches covers watches, views and indexes. Queries covers results that are being computed or sent.
	Watches int64 `json:"watches"`
	Queries int64 `json:"queries"`
	// History covers rebuilt past trees, and OldTrees the old revisions that slow readers keep alive.
	History  int64 `json:"history"`
	OldTrees int64 `json:"old_trees"`
	// Bodies covers request bodies, and Snapshots the snapshots and backups in transfer.
	Bodies    int64 `json:"bodies"`
	Snapshots int64 `json:"snapshots"`
	// Writes covers the writes that are queued for the leader, and Keys the stored idempotency keys.
	Writes int64 `json:"writes"`
	Keys   int64 `json:"keys"`
	// Waiting is the number of requests that wait for memory.
	Waiting int `json:"waiting"`
}

// Members is the response to GET /v1/members and to every membership change.
type Members struct {
	Members []Member `json:"members"`
}

// Member is one entry of the Raft configuration.
type Member struct {
	ID string `json:"id"`
	// Address is the peer address, not an HTTP URL.
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
	// Zone is the member's failure domain. It is empty if the member has none, or the responding node does not know it.
	Zone string `json:"zone,omitempty"`
	// Leader marks the leader known to the responding node, and Self marks that node.
	Leader bool `json:"leader"`
	Self   bool `json:"self"`
	// LastContact is when the member last responded to the leader, and Behind is how
	// many log entries it lacked then. Only the leader sets them.
	LastContact time.Time `json:"last_contact,omitzero"`
	Behind      uint64    `json:"behind,omitempty"`
}

// Survey is the response to GET /v1/survey, a health poll of all members.
type Survey struct {
	Members []MemberReport `json:"members"`
}

// MemberReport is one member's entry in a [Survey].
type MemberReport struct {
	Member
	// Error is why the member did not respond, or empty.
	Error string `json:"error,omitempty"`
	// RoundTrip is the round-trip time from the polling node, in seconds.
	RoundTrip float64 `json:"round_trip"`
	// Role, Term, Ready, Revision, Items and DiskLow are as in [Status].
	Role     string `json:"role"`
	Term     uint64 `json:"term"`
	Ready    bool   `json:"ready"`
	Revision uint64 `json:"revision"`
	Items    int    `json:"items"`
	DiskLow  bool   `json:"disk_low"`
	// SchedulingDelay is as in [Status].
	SchedulingDelay float64 `json:"scheduling_delay,omitempty"`
	// Writes counts the node's writes since its start. WriteTime is their total
	// latency in seconds.
	Writes    uint64  `json:"writes"`
	WriteTime float64 `json:"write_time"`
	// Version is the version of the gstate module in the node's program, and KnownLevel
	// the highest feature level that it supports.
	Version    string `json:"version,omitempty"`
	KnownLevel uint64 `json:"known_level,omitempty"`
}

// Quotas is the response to GET /v1/quotas.
type Quotas struct {
	Quotas []Quota `json:"quotas"`
	// Patterns has the quotas that apply to each match of a pattern.
	Patterns []QuotaPattern `json:"patterns,omitempty"`
}

// QuotaPattern is a quota on each item that matches a pattern, with its fullest matches.
type QuotaPattern struct {
	// Pattern is a path in which each unquoted * matches one key. Quota has the limits of each match.
	Pattern string `json:"pattern"`
	Quota   Usage  `json:"quota"`
	// Matches is the number of existing items to which the pattern applies. It omits those where another quota replaces it.
	Matches int `json:"matches"`
	// Fullest has up to 10 of those items, the fullest first.
	Fullest []Quota `json:"fullest"`
}

// Quota is the quota on one subtree, with its usage.
type Quota struct {
	// Path is the root of the limited subtree. Quota has its limits, and Usage its present size.
	Path  string `json:"path"`
	Quota Usage  `json:"quota"`
	Usage Usage  `json:"usage"`
	// Share is the used fraction of the limit that is closest to being reached; 1 means full.
	Share float64 `json:"share"`
}

// Usage is the size of a subtree, or a limit on it. In a limit, 0 means unlimited.
type Usage struct {
	Items    uint64 `json:"items"`    // descendants at all levels
	Bytes    uint64 `json:"bytes"`    // bytes of keys and values
	Children uint64 `json:"children"` // direct children
}

// Settings is the response to GET /v1/settings: the cluster-wide limits, the
// target number of voters and the leader zones.
type Settings struct {
	// KeyBytes, Depth and ValueBytes limit the length of a key, the depth of an item, and a string or bytes value.
	KeyBytes   int `json:"key_bytes"`
	Depth      int `json:"depth"`
	ValueBytes int `json:"value_bytes"`
	// CommandBytes and Operations limit the encoded size of a write, and its number of operations.
	CommandBytes int `json:"command_bytes"`
	Operations   int `json:"operations"`
	// Sessions limits the write sessions, of which each node that writes has one.
	Sessions int `json:"sessions"`
	// Watches limits the HTTP watches of each node. If it is 0, each node uses its own limit.
	Watches int `json:"watches"`
	// Voters is the number of voters that the leader maintains: 3, 5 or 7.
	Voters int `json:"voters"`
	// LeaderZones lists the zones that should have the leader, best first and separated by commas without spaces.
	// In a request, "" or "none" removes the list. Changing it needs a member rather than a mirror.
	LeaderZones string `json:"leader_zones,omitempty"`
}

// RestoreProgress is the data of a progress event in the response to a restore.
type RestoreProgress struct {
	// Arrived is how many bytes of the backup the cluster has stored.
	Arrived int64 `json:"arrived"`
	// Total is the size of the backup in bytes. While Arrived is 0, it may be only the part measured so far.
	Total int64 `json:"total"`
}

// Mirrors is the response to GET /v1/mirrors, a poll of all members for their mirrors.
type Mirrors struct {
	// Members has an entry for each member that responded and has mirrors, sorted by ID.
	Members []MirrorSummary `json:"members"`
	// Mirrors lists each mirror, sorted by ID, if the request had list=true.
	Mirrors []Mirror `json:"mirrors,omitempty"`
}

// MirrorSummary describes the mirrors that follow one member.
type MirrorSummary struct {
	// Member is the member's ID, and Count is the number of its mirrors.
	Member string `json:"member"`
	Count  int    `json:"count"`
	// Behind and Delay are the highest values of these mirrors; see [Mirror].
	Behind uint64  `json:"behind"`
	Delay  float64 `json:"delay"`
}

// Mirror describes a mirror as the member that it follows sees it.
type Mirror struct {
	// ID need not be unique. Member is the ID of the followed member.
	ID     string `json:"id"`
	Member string `json:"member"`
	// Address is where the mirror has connected from. The mirror does not listen there.
	Address string `json:"address"`
	// Version and KnownLevel are as in [MemberReport].
	Version    string `json:"version"`
	KnownLevel uint64 `json:"known_level"`
	Revision   uint64 `json:"revision"`
	// Behind is by how many log entries the mirror was behind its member.
	Behind uint64 `json:"behind"`
	// Delay is how many seconds the mirror took to acknowledge the member's last heartbeat,
	// or for how many that acknowledgement is overdue.
	Delay float64 `json:"delay"`
	// Zone is the zone of the mirror, if it has one.
	Zone string `json:"zone,omitempty"`
}
