package world

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/overlay/skew"
)

// mostAtOnce limits the records in one instant of virtual time. A busy instant has a few hundred.
// Without the limit, a livelock would run until the machine's memory is full.
const mostAtOnce = 20_000

// Trace hashes a run's events and the nodes' logs in order. Two runs with the same hash are
// identical.
type Trace struct {
	// copy, if not nil, also receives the records.
	copy io.Writer
	mu   struct {
		sync.Mutex
		hash    hash.Hash
		records int
		// instant is the unskewed virtual time of the last record, and atOnce counts the records at
		// that instant.
		instant time.Time
		atOnce  int
	}
}

func newTrace(to io.Writer) *Trace {
	t := &Trace{copy: to}
	t.mu.hash = sha256.New()
	return t
}

// Write adds a record. It panics on a livelock, which nothing else would end.
func (t *Trace) Write(record []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := skew.SystemNow(); !now.Equal(t.mu.instant) {
		t.mu.instant, t.mu.atOnce = now, 0
	}
	t.mu.records++
	if t.mu.atOnce++; t.mu.atOnce > mostAtOnce {
		panic(fmt.Sprintf("livelock: %d records at one instant, the last is %s", t.mu.atOnce, bytes.TrimSpace(record)))
	}
	t.mu.hash.Write(record)
	if t.copy != nil {
		return t.copy.Write(record)
	}
	return len(record), nil
}

// sum returns the number of records and their hash.
func (t *Trace) sum() (records int, sum string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.records, hex.EncodeToString(t.mu.hash.Sum(nil)[:12])
}
