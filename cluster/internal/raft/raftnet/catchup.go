package raftnet

import (
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/pipeline"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/fsm"
)

// Raft sends a backlog in single RPCs, each with only as many entries as would fit in memory if all had the
// largest size. So each request is filled up with what the member can take in batchTime, judging by the last one,
// or with less if the last one has delayed the quorum's heartbeats; see pace.
const (
	batchTime     = raftIOTimeout / 2
	minBatchBytes = 256 << 10
	// maxBatchBytes fits every member's memory budget, which must allow for one command of that size.
	maxBatchBytes = fsm.MaxCommandBytes
	// maxGrowth limits a request to a multiple of the last one. A rate limiter lets a small request pass
	// at once, so its duration says little about the link.
	maxGrowth = maxBatchBytes / minBatchBytes
	// entryOverhead is about the memory that an entry takes beyond its data while a member decodes and stores it.
	entryOverhead = 256
)

// backlog is the leader's record of how one member catches up in one term.
type backlog struct {
	term uint64
	// batchBytes is what the member can take in batchTime. pacedBytes is the part of it that does not delay the
	// quorum's heartbeats for too long, and the size up to which the next request is filled.
	batchBytes, pacedBytes int
	// roundTrip is the member's round-trip time on an idle link, or 0 if this catch-up has not determined it.
	roundTrip time.Duration
	// remaining reports that the last request did not reach the end of the log.
	remaining bool
	// position is the last entry that the member has, or will have after the snapshot that it is
	// receiving. It is 0 unless the member is catching up.
	position uint64
}

// backlogs holds the backlog of each member. The zero value is ready to use.
type backlogs struct {
	mu sync.Mutex
	of map[raft.ServerID]backlog
}

func (b *backlogs) get(id raft.ServerID) backlog {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.of[id]
}

// set replaces a member's record, unless that is from a later term.
func (b *backlogs) set(id raft.ServerID, next backlog) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.of == nil {
		b.of = make(map[raft.ServerID]backlog)
	}
	if next.term >= b.of[id].term {
		b.of[id] = next
	}
}

// backlogIn returns a member's record for term.
func (t *Transport) backlogIn(term uint64, id raft.ServerID) backlog {
	if known := t.backlogs.get(id); known.term == term {
		return known
	}
	return backlog{term: term, batchBytes: minBatchBytes}
}

// bytesWithin returns the size of a request that would take the time target, if one of the given size took the time took.
func bytesWithin(target time.Duration, size int, took time.Duration) int {
	return int(min(int64(size)*int64(target)/int64(max(took, target/maxGrowth, 1)), maxBatchBytes))
}

func batchSize(entries ...*raft.Log) (bytes int) {
	for _, entry := range entries {
		bytes += len(entry.Data) + entryOverhead
	}
	return bytes
}

// fill appends the entries that follow, up to index end and a batchSize of limit. entries must not be empty.
func fill(log raft.LogStore, entries []*raft.Log, end uint64, limit int) []*raft.Log {
	entries = slices.Clip(entries)
	bytes := batchSize(entries...)
	for next := entries[len(entries)-1].Index + 1; next <= end && bytes < limit; next++ {
		entry := new(raft.Log)
		if log.GetLog(next, entry) != nil || bytes+batchSize(entry) > limit {
			break // Raft finds a compacted entry itself, and sends a snapshot
		}
		entries, bytes = append(entries, entry), bytes+batchSize(entry)
	}
	return entries
}

// recordBatch records the outcome of a request with entries. The log ended at index end when it was filled.
func (t *Transport) recordBatch(id raft.ServerID, message *raft.AppendEntriesRequest, end uint64, took time.Duration, paced pace, response *raft.AppendEntriesResponse, err error) {
	next := backlog{term: message.Term, batchBytes: minBatchBytes}
	// After a rejection the next request is not filled: if the logs conflict, Raft steps back by one entry for each request.
	if err == nil && response.Success {
		size, last := batchSize(message.Entries...), message.PrevLogEntry+uint64(len(message.Entries))
		next.batchBytes, next.remaining = max(bytesWithin(batchTime, size, took), minBatchBytes), last < end
		next.pacedBytes = min(max(bytesWithin(paced.allowed, size, paced.blocked), paced.minBytes), next.batchBytes)
		next.position = t.backlogIn(message.Term, id).position
		if next.remaining {
			next.position, next.roundTrip = last, paced.roundTrip
		}
	}
	t.backlogs.set(id, next)
}

// recordStored advances the position of a member that is catching up, until it has the whole log.
func (t *Transport) recordStored(id raft.ServerID, index uint64) {
	known := t.backlogs.get(id)
	if known.position == 0 || index < known.position {
		return
	}
	known.position = index
	if index >= t.opt.Raft.LastIndex() {
		known.position = 0
	}
	t.backlogs.set(id, known)
}

// tooSlowForPipeline reports whether the pipeline's messages for this backlog might exceed its fixed timeout.
func (b backlog) tooSlowForPipeline() bool {
	return b.remaining && b.batchBytes < pipeline.MessageBytes
}

// catchUpPositions returns the positions of the reachable members that are catching up with this leader.
func (t *Transport) catchUpPositions() (positions []uint64) {
	for _, member := range t.opt.Raft.Configuration().Servers {
		if known := t.backlogs.get(member.ID); known.position > 0 && t.opt.Raft.LeadsIn(known.term) && t.peers.responding(member.ID) {
			positions = append(positions, known.position)
		}
	}
	return positions
}

// InstallSnapshot implements raft.Transport. The log keeps the entries that follow the snapshot meanwhile.
// A failure is returned only once the member responds again, to avoid Raft's back-off as in AppendEntries.
// Raft then retries with its newest snapshot.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, state io.Reader) error {
	if t.termEnded(args.Term) {
		return raft.ErrLeadershipLost
	}
	t.backlogs.set(id, backlog{term: args.Term, batchBytes: minBatchBytes, position: args.LastLogIndex})
	step := t.opt.Steps.Begin("sending a snapshot to member "+string(id), progress.Bytes, args.Size)
	step.Finally("waiting for member " + string(id) + " to install the snapshot")
	err := t.NetworkTransport.InstallSnapshot(id, target, args, resp, step.Reader(state))
	step.End()
	if err == nil {
		return nil
	}
	t.backlogs.set(id, backlog{term: args.Term, batchBytes: minBatchBytes})
	if file, ok := state.(io.Closer); ok {
		_ = file.Close() // an open snapshot would keep its disk space for as long as the member is away
	}
	for failed := time.Now(); t.LastContact(string(id)).Before(failed) && t.replicatesTo(id, args.Term); {
		time.Sleep(redialInterval)
	}
	return err
}
