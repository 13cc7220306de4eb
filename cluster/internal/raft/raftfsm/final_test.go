package raftfsm

import (
	"testing"
	"time"
)

func TestFinalSnapshotPays(t *testing.T) {
	const record, logged = 480, 180 // bytes in memory and in the log
	for _, c := range []struct {
		name                   string
		before, after          int64
		entries, writes, bytes uint64
		flush                  time.Duration
		want                   bool
	}{
		{name: "short log", entries: 2000, writes: 2000},
		{name: "long log", before: 30_000, after: 30_000, entries: 16_000, writes: 16_000, want: true},
		{name: "slow disk", before: 30_000, after: 30_000, entries: 16_000, writes: 16_000, flush: 100 * time.Millisecond},
		{name: "large state", before: 1e6, after: 1e6, entries: 16_000, writes: 16_000},
		{name: "large state, batches", before: 1e6, after: 1e6, entries: 2000, writes: 200_000, want: true},
		{name: "too large for the limit", before: 1e7, after: 1e7, entries: 1e6, writes: 1e6},
		{name: "new records", after: 250_000, entries: 2000, writes: 250_000, want: true},
		{name: "a few long strings", before: 250_000, after: 250_000, entries: 60, writes: 60, bytes: 60 << 20},
		{name: "a restore skips revisions", entries: 10, writes: 1 << 60, bytes: 1000},
	} {
		saved := extent{index: 7, bytes: 1e9, revision: 1e6, memory: c.before * record, load: c.before * record}
		if c.bytes == 0 {
			c.bytes = c.writes * logged
		}
		now := extent{saved.index + c.entries, saved.bytes + c.bytes, saved.revision + c.writes, c.after * record, c.after * record}
		if got := pays(saved, now, c.flush, 5*time.Second); got != c.want {
			t.Errorf("%s: pays = %t, want %t", c.name, got, c.want)
		}
	}
}
