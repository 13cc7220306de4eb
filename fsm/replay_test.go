package fsm

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
)

// outcome is everything observable about a replica after it has applied a log.
type outcome struct {
	responses []any
	// snapshot covers the tree with its metadata and the sessions.
	snapshot []byte
}

// replay applies logs in batches of the given size, or in one batch if size is 0.
func replay(t testing.TB, m *Machine, logs []*raft.Log, size int) outcome {
	t.Helper()
	var o outcome
	for rest := logs; len(rest) > 0; {
		n := len(rest)
		if size > 0 {
			n = min(n, size)
		}
		o.responses = append(o.responses, m.ApplyBatch(rest[:n])...)
		rest = rest[n:]
	}
	if err := m.State().Err; err != nil {
		t.Fatal(err)
	}
	o.snapshot = persist(t, m)
	return o
}

func (o outcome) mustEqual(t testing.TB, want outcome, what string) {
	t.Helper()
	for i, response := range want.responses {
		if !reflect.DeepEqual(o.responses[i], response) {
			t.Fatalf("%s: response %d is %+v, want %+v", what, i, o.responses[i], response)
		}
	}
	if !bytes.Equal(o.snapshot, want.snapshot) {
		t.Fatalf("%s: the snapshots differ", what)
	}
}

// throughSnapshot replays the first prefix entries, restores a new machine from a snapshot, and
// replays the rest on that machine.
func throughSnapshot(t testing.TB, logs []*raft.Log, prefix int) outcome {
	t.Helper()
	before := replay(t, New(nil), logs[:prefix], 0)
	after := replay(t, restored(t, before.snapshot), logs[prefix:], 0)
	after.responses = append(before.responses, after.responses...)
	return after
}

// The outcome must not depend on batching, or on whether a snapshot replaces part of the log.
func TestReplayIsDeterministic(t *testing.T) {
	for seed := range uint64(tier.Pick(6, 30)) {
		logs := planLogs(t, randomPlan(seed, 3000), everything)
		want := replay(t, New(nil), logs, 0)
		t.Run(fmt.Sprintf("seed %d in a second run", seed), func(t *testing.T) {
			replay(t, New(nil), logs, 0).mustEqual(t, want, "again")
		})
		t.Run(fmt.Sprintf("seed %d in other batches", seed), func(t *testing.T) {
			for _, size := range []int{1, 2, 7} {
				replay(t, New(nil), logs, size).mustEqual(t, want, fmt.Sprintf("batches of %d", size))
			}
		})
		t.Run(fmt.Sprintf("seed %d through a snapshot", seed), func(t *testing.T) {
			for prefix := 0; prefix <= len(logs); prefix += 1 + len(logs)/20 {
				throughSnapshot(t, logs, prefix).mustEqual(t, want, fmt.Sprintf("snapshot after %d entries", prefix))
			}
		})
	}
}

// The generated logs must cover the outcomes that they are meant to test.
func TestPlansReachEveryOutcome(t *testing.T) {
	seen, removed := map[protocol.Code]int{}, map[Reason]int{}
	for seed := range uint64(150) {
		machine := New(nil)
		responses := machine.ApplyBatch(planLogs(t, randomPlan(seed, 3000), everything))
		for _, change := range machine.State().Changes {
			for _, expelled := range change.Effects().Expelled {
				removed[expelled.Reason]++
			}
		}
		for _, response := range responses {
			for _, answer := range response.(Applied).Answers {
				seen[answer.Code]++
			}
		}
	}
	for code := protocol.CodeOK; code <= protocol.CodeAnswered; code++ {
		if code != protocol.CodeTooLarge && seen[code] < 20 {
			t.Errorf("outcome %v: seen %d times, want at least 20", code.Err(), seen[code])
		}
	}
	for reason := ReasonLease; reason <= ReasonKeeper; reason++ {
		if removed[reason] < 20 {
			t.Errorf("reason %v: seen %d times, want at least 20", reason, removed[reason])
		}
	}
}
