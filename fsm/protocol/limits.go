package protocol

// MaxCursors is the maximum number of cursors.
const MaxCursors = 4096

// MaxMarkedParents limits the lifetime records that one operation creates, each of which copies its
// path, and the deletions that one removal triggers.
const MaxMarkedParents = 8

// MaxFields is the most names in [Operation].Omitted and [Condition].Fields. They name
// the fields of a Go struct, in the order of tree.CompareKeys.
//
// It is exported for gstate's own packages.
const MaxFields = 1024

const (
	// MaxSessions is the maximum number of open sessions below feature level 3. A node
	// opens one with its first write after a start. A full table evicts the least
	// recently used session, whose node then opens a new one.
	MaxSessions = 1024
	// MaxSessionsAtLevel3 replaces MaxSessions from feature level 3 on, for mirrors that
	// come and go. Sessions that own ephemeral items are then evicted last.
	MaxSessionsAtLevel3 = 8192
	// SessionTTL is how long an unused session is kept, in milliseconds on the
	// replicated clock: one day. An idle node then opens a new session transparently. A
	// node that was partitioned for that long can no longer learn the outcome of its
	// last writes.
	SessionTTL = 24 * 60 * 60 * 1000
	// MaxWindow is the maximum number of commands of one session that may await their
	// results: Header.Sequence < Header.Floor + MaxWindow. Full windows in all sessions
	// would take more than 5 GiB, so nodes keep far fewer commands in flight.
	MaxWindow = 1 << 16
	// SessionsPerEntry is the number of session IDs reserved for each log index. An
	// entry that opens more sessions uses the IDs of the following entries.
	SessionsPerEntry = 1 << 10
)
