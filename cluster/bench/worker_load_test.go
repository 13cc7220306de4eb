package main

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// recordingMember records every value that is written.
type recordingMember struct {
	system.Member
	values map[string]bool
}

func (r recordingMember) Write(_ context.Context, _, value string) error {
	r.values[value] = true
	return nil
}

func TestEachWriteChangesItsItem(t *testing.T) {
	member := recordingMember{values: map[string]bool{}}
	c := client{latencies: &latencies{histogram: newHistogram()}}
	load := Load{Kind: Writes, Keys: 1, Bytes: valueBytes}
	c.run(t.Context(), keyOperation(member, load), load, 0, time.Now().Add(50*time.Millisecond))
	if len(member.values) != c.done {
		t.Errorf("%d writes had %d values", c.done, len(member.values))
	}
	for value := range member.values {
		if len(value) != valueBytes {
			t.Fatalf("a value of %d bytes, want %d", len(value), valueBytes)
		}
	}
}

func TestPacedClientKeepsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := client{latencies: &latencies{histogram: newHistogram()}}
		load := Load{Kind: Writes, Clients: 2, Keys: 1, Bytes: valueBytes, Lasts: time.Second, Apart: 10 * time.Millisecond}
		c.run(t.Context(), keyOperation(recordingMember{values: map[string]bool{}}, load), load, 1, time.Now().Add(load.Lasts))
		if c.done < 100 || c.done > 101 {
			t.Errorf("%d writes in a second, want 100", c.done)
		}
	})
}

// lossyMember takes 1 ms for each write, and never responds to the tenth.
type lossyMember struct {
	system.Member
	writes atomic.Int64
}

func (m *lossyMember) Write(ctx context.Context, _, _ string) error {
	if m.writes.Add(1) == 10 {
		<-ctx.Done()
	}
	time.Sleep(time.Millisecond)
	return ctx.Err()
}

func TestLostOperationNeitherStallsNorLengthensALoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := Worker{member: new(lossyMember)}
		var done LoadResult
		began := time.Now()
		if err := w.Run(Load{Kind: Writes, Clients: 2, Keys: 1, Lasts: time.Second}, &done); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(began); done.Failed != 1 || done.Took != time.Second || waited > 7*time.Second {
			t.Errorf("%d operations failed in a load of %v that returned after %v", done.Failed, done.Took, waited)
		}
	})
}

func TestLostWriteAddsLittleToAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := Worker{member: new(lossyMember)}
		var gap time.Duration
		if err := w.Gap(Load{Clients: 1, Lasts: time.Second, Keys: 1}, &gap); err != nil || gap > 110*time.Millisecond {
			t.Errorf("gap = %v, %v; want at most 110 ms", gap, err)
		}
	})
}
