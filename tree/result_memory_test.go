package tree

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// bushy returns a value of about the given number of items, with a random fan-out on each level.
func (w resultGenerator) bushy(items int) Value {
	if items <= 4 {
		return w.value(1)
	}
	children := min([]int{3, 6, 40, items / 8, items}[w.IntN(5)]+1, items)
	members, padding := make(map[string]Value), strings.Repeat("k", []int{1, 1, 200}[w.IntN(3)])
	for i := range children {
		key := fmt.Sprint(padding, i)
		if i < 6 {
			key = "abc012"[i : i+1]
		}
		members[key] = w.bushy(items / children)
	}
	return ObjectValue(members)
}

// heapProbe is a writer and a context that samples the live heap while an evaluation uses it.
type heapProbe struct {
	context.Context
	calls int
	peak  int64
}

func (p *heapProbe) Err() error {
	if p.calls++; p.calls&(p.calls-1) == 0 {
		p.peak = max(p.peak, int64(liveHeap()))
	}
	return nil
}

func (p *heapProbe) Write(b []byte) (int, error) { return len(b), p.Err() }

// TestMemoryEstimatesMatchTheHeap compares the bounds and the estimates with the measured heap, for
// random trees and queries.
func TestMemoryEstimatesMatchTheHeap(t *testing.T) {
	tier.Long(t)
	const noise = 48 << 10 // includes the buffer of WriteTo
	// The estimates assume 64-bit pointers, so they exceed a 32-bit heap by up to twice as much.
	const wider = 64 / strconv.IntSize
	var estimated, measured [2]int64
	for seed := range uint64(tier.Pick(2, 100)) {
		w := resultGenerator{rand.New(rand.NewPCG(seed, 4)), seed%4 == 1}
		edit := New().Edit()
		must(t, edit.Set(nil, w.bushy(8000)))
		now := edit.Tree()
		for range tier.Pick(4, 8) {
			q := Query{at: w.path(0), shape: w.shape(3)}
			for Internals.ResultMemory(q, now) < 2*noise && w.IntN(30) > 0 {
				q = Query{at: w.path(0), shape: w.shape(3)}
			}
			check := func(what string, estimate, heap int64) {
				t.Helper()
				if heap > estimate+noise {
					t.Errorf("seed %d, %s: %s is %d bytes, the heap %d", seed, q.Text(), what, estimate, heap)
				}
			}
			base, probe := int64(liveHeap()), &heapProbe{Context: t.Context()}
			_, _ = q.Evaluate(probe, now, 1<<17).WriteTo(probe)
			check("EvaluateMemory", Internals.EvaluateMemory(q, now, 1<<17), probe.peak-base)

			result := q.Result(now)
			held := int64(liveHeap()) - base
			result.Value()
			built := int64(liveHeap()) - base - held
			structure, value := Internals.MemoryOfResult(result)
			check("ResultMemory", Internals.ResultMemory(q, now), held)
			check("the structure", structure, held)
			check("the value", value*5/4, built) // estimated from samples
			// The estimates are generous: that of a page of matches in seed 23 is 1.53 times its heap.
			if result.full == nil && structure > wider*held*7/4+noise {
				t.Errorf("seed %d, %s: the structure is estimated at %d bytes, and takes %d", seed, q.Text(), structure, held)
			}
			estimated, measured = [2]int64{estimated[0] + structure, estimated[1] + value}, [2]int64{measured[0] + held, measured[1] + built}
		}
		runtime.KeepAlive(now)
	}
	t.Logf("structures and values: estimated %d, measured %d", estimated, measured)
	if total := measured[0] + measured[1]; total < 1<<20 || estimated[0]+estimated[1] > wider*2*total {
		t.Errorf("structures and values: estimated %d, measured %d", estimated, measured)
	}
}
