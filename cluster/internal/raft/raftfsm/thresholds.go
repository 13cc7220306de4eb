package raftfsm

import "example.com/gstate/fsm"

// A snapshot rewrites the whole state, so a fixed threshold would make each write cost more as the state grows.
// The default thresholds therefore grow with the state, to where replaying the log takes about as long as loading the
// snapshot. BenchmarkSnapshotInterval in scenarios/storage shows the trade-off.
const (
	// entryCost is how many bytes of loadSize take as long to load as one log entry takes to replay.
	entryCost = 4096
	// byteCost is the same for one byte of the log, in bytes of snapshotSize. It is also how many
	// bytes of snapshots each byte of the log causes.
	byteCost = 4
)

// Range limits a threshold that grows with the state. If Least exceeds Most, Most applies.
type Range struct{ Least, Most uint64 }

// Fixed returns the range of a threshold that does not depend on the state.
func Fixed(threshold uint64) Range { return Range{threshold, threshold} }

func (r Range) clamp(threshold int64) uint64 { return min(max(uint64(threshold), r.Least), r.Most) }

// Thresholds says how long the log may get.
type Thresholds struct {
	// Entries counts from the last snapshot that compacted the log, and Bytes from the last snapshot.
	Entries, Bytes Range
	// Compaction is how many bytes are logged before a snapshot that Bytes has caused also compacts the log.
	// Earlier snapshots shorten the replay at a start, and leave the log to lagging members and mirrors.
	Compaction uint64
}

// at returns the thresholds for a state. They ignore the state on a full disk, where the purpose of a snapshot is
// to free the log's space.
func (t Thresholds) at(state fsm.State, diskFull bool) (entries, bytes uint64) {
	if diskFull {
		return t.Entries.clamp(0), max(t.Bytes.clamp(0), t.Compaction)
	}
	return t.Entries.clamp(loadSize(state) / entryCost), t.Bytes.clamp(snapshotSize(state) / byteCost)
}

// loadSize is proportional to the time to load a snapshot of state. Keys and content are only copied, which is
// faster than building the items around them.
func loadSize(state fsm.State) int64 {
	return state.Memory() - int64(state.Tree.Root().Bytes())*3/4
}

// snapshotSize estimates the bytes of a snapshot of state. It has the keys and content as they are, and everything
// else in about a quarter of its size in memory.
func snapshotSize(state fsm.State) int64 {
	content := int64(state.Tree.Root().Bytes())
	return content + (state.Memory()-content)/4
}
