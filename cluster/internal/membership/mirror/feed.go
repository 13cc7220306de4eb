package mirror

import (
	"bytes"
	"sort"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// feedBytes limits the encoded entries that a Feed keeps. A mirror that is further behind reads
// the Raft log, and reloads if that has been compacted too.
const feedBytes = 4 << 20

// Feed holds the messages that all mirrors of a member get, so that each is encoded once. It never
// waits for a mirror, and costs nothing while there is none. The zero value is ready to use.
type Feed struct {
	mu      sync.Mutex
	changed lifecycle.Signal
	readers int
	// entries has the newest entries without a gap, and bytes is their size.
	entries []feedEntry
	bytes   int
	// committed is the index of the last entry that was given to the state machine.
	committed uint64
	// installed is the index of the last loaded snapshot. Up to there, the Raft log may still
	// have entries that were never committed. It is 0 after TrustLog.
	installed uint64
	// status and heartbeat are the newest messages of their types, and beats counts the updates.
	status, heartbeat []byte
	beats             uint64
}

type feedEntry struct {
	previous, index uint64
	message         []byte
}

// Committed adds the entries that the state machine is about to apply.
func (f *Feed) Committed(entries []*raft.Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, entry := range entries {
		if f.readers > 0 {
			message := encodeEntry(f.committed, entry)
			f.entries, f.bytes = append(f.entries, feedEntry{f.committed, entry.Index, message}), f.bytes+len(message)
		}
		f.committed = entry.Index
	}
	for f.bytes > feedBytes && len(f.entries) > 1 {
		f.bytes -= len(f.entries[0].message)
		f.entries[0], f.entries = feedEntry{}, f.entries[1:]
	}
	f.changed.Fire()
}

// Installed reports that the state machine has loaded a snapshot.
func (f *Feed) Installed(index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.entries, f.bytes, f.committed, f.installed = nil, 0, index, index
	f.changed.Fire()
}

// TrustLog reports that the Raft log agrees with the loaded snapshot, so that mirrors may read the entries before it.
func (f *Feed) TrustLog() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.installed = 0
}

// addReaders changes the number of mirrors.
func (f *Feed) addReaders(n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.readers += n; f.readers == 0 {
		f.entries, f.bytes = nil, 0
	}
}

// beat publishes the member's status, and a heartbeat for the last committed index.
func (f *Feed) beat(status []byte, heartbeat func(committed uint64) []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status, f.heartbeat, f.beats = status, heartbeat(f.committed), f.beats+1
	f.changed.Fire()
}

// position is how far one mirror has been served.
type position struct {
	index, beats uint64
	status       []byte
}

// news is what a mirror at some position lacks.
type news struct {
	// messages are to be sent in order. They take the mirror to next.
	messages [][]byte
	next     position
	// behind reports that the feed no longer has the entries after the position, or that the
	// mirror has no state yet.
	behind               bool
	committed, installed uint64
	readers              int
	// changed is closed when there is more.
	changed <-chan struct{}
}

// sendBytes limits the entries in one news, which a slow mirror keeps in memory.
const sendBytes = 256 << 10

// since returns the news for a position. It reuses the memory of messages.
func (f *Feed) since(at position, messages [][]byte) news {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(messages)
	n := news{messages: messages[:0], next: at, committed: f.committed, installed: f.installed, readers: f.readers, changed: f.changed.Wait()}
	first := sort.Search(len(f.entries), func(i int) bool { return f.entries[i].index > at.index })
	n.behind = at.index == 0 || at.index < f.committed && (first == len(f.entries) || f.entries[first].previous != at.index)
	for i, size := first, 0; !n.behind && i < len(f.entries) && size < sendBytes; i++ {
		n.messages, n.next.index, size = append(n.messages, f.entries[i].message), f.entries[i].index, size+len(f.entries[i].message)
	}
	if at.beats != f.beats {
		if !bytes.Equal(at.status, f.status) {
			n.messages = append(n.messages, f.status)
		}
		n.messages, n.next.beats, n.next.status = append(n.messages, f.heartbeat), f.beats, f.status
	}
	return n
}

// last returns the position of a mirror that has everything.
func (f *Feed) last() position {
	f.mu.Lock()
	defer f.mu.Unlock()
	return position{index: f.committed, beats: f.beats}
}
