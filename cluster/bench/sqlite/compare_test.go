//go:build unix && cgo

package sqlite

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"
)

// BenchmarkBesideSQLite reports the time of one call on each side. An iteration is one round of an operation.
func BenchmarkBesideSQLite(b *testing.B) {
	for _, size := range []int{700, 130_000} {
		b.Run(fmt.Sprintf("records=%d", size), func(b *testing.B) {
			c := newComparison(b, size)
			for _, op := range operations {
				b.Run(op.name, func(b *testing.B) { c.benchmark(b, op) })
			}
			c.checkRows(b)
		})
	}
}

func TestBothSidesGiveTheSameAnswers(t *testing.T) {
	c := newComparison(t, 200)
	for _, op := range operations {
		c.round(t, op, min(op.calls, chunkSize))
		c.checkRows(t)
	}
}

// cost is the time that calls have taken. cpu is that of the whole process.
type cost struct{ wall, cpu time.Duration }

// comparison has two stores with the same rows.
type comparison struct {
	data           dataset
	gstate, sqlite store
	random         *rand.Rand
	seed           maphash.Seed
}

func newComparison(tb testing.TB, size int) comparison {
	c := comparison{dataset{size}, openGstate(tb), openSQLite(tb), rand.New(rand.NewPCG(1, 2)), maphash.MakeSeed()}
	rows := make([]row, size)
	for i := range rows {
		rows[i] = c.data.row(i)
	}
	check(tb, c.gstate.load(rows))
	check(tb, c.sqlite.load(rows))
	return c
}

func (c comparison) benchmark(b *testing.B, op operation) {
	// One pass over a small table is too short to time.
	calls := max(op.calls, 20_000/c.data.size)
	var gstate, sqlite []cost
	for b.Loop() {
		g, s := c.round(b, op, calls)
		gstate, sqlite = append(gstate, g), append(sqlite, s)
	}
	gstateCPU := report(b, "gstate", gstate, calls)
	sqliteCPU := report(b, "sqlite", sqlite, calls)
	b.ReportMetric(gstateCPU/sqliteCPU, "cpu-ratio")
	b.ReportMetric(0, "ns/op") // hides the time of a whole round
}

// report adds the mean times of a call to the benchmark's result, and returns its CPU time. A median would
// leave out the rounds with a garbage collection or a snapshot.
func report(b *testing.B, side string, rounds []cost, calls int) (cpu float64) {
	var wall float64
	divisor := float64(len(rounds)*calls) * float64(time.Microsecond)
	for _, round := range rounds {
		wall += float64(round.wall) / divisor
		cpu += float64(round.cpu) / divisor
	}
	b.ReportMetric(wall, side+"-wall-µs")
	b.ReportMetric(cpu, side+"-cpu-µs")
	return cpu
}

// round makes the same calls on both sides, and fails unless the answers are equal.
func (c comparison) round(tb testing.TB, op operation, calls int) (gstate, sqlite cost) {
	inputs := make([]row, calls)
	for i := range inputs {
		inputs[i] = op.input(c.data, c.random)
	}
	gstate, got := c.run(tb, c.gstate, op, inputs)
	sqlite, want := c.run(tb, c.sqlite, op, inputs)
	for i, input := range inputs {
		if got[i] != want[i] {
			tb.Fatalf("%s: the answers differ for %+v", op.name, input)
		}
	}
	return gstate, sqlite
}

// chunkSize is the number of calls between two readings of the clocks, and thus the most rows that are added at a time.
const chunkSize = 100

// run returns the cost of the calls, and a hash of each answer.
func (c comparison) run(tb testing.TB, s store, op operation, inputs []row) (total cost, hashes []uint64) {
	runtime.GC() // neither side pays for the garbage of the other
	answers := make([]answer, chunkSize)
	for chunk := range slices.Chunk(inputs, chunkSize) {
		forEach(tb, s, chunk, op.before)
		cpu, start := cpuTime(tb), time.Now()
		for i, input := range chunk {
			var err error
			answers[i], err = op.call(s, input)
			if err != nil {
				tb.Fatalf("%s: %v", op.name, err)
			}
		}
		check(tb, s.settle())
		total.wall += time.Since(start)
		total.cpu += cpuTime(tb) - cpu
		forEach(tb, s, chunk, op.after)
		for _, a := range answers[:len(chunk)] {
			hashes = append(hashes, c.hash(a))
		}
	}
	return total, hashes
}

func forEach(tb testing.TB, s store, rows []row, step func(store, row) error) {
	if step == nil {
		return
	}
	for _, r := range rows {
		check(tb, step(s, r))
	}
	check(tb, s.settle())
}

func (c comparison) hash(a answer) uint64 {
	var h maphash.Hash
	h.SetSeed(c.seed)
	maphash.WriteComparable(&h, a.count)
	for _, r := range a.rows {
		maphash.WriteComparable(&h, r)
	}
	return h.Sum64()
}

// checkRows fails unless both sides have the same rows, and as many as at the start.
func (c comparison) checkRows(tb testing.TB) {
	got, err := c.gstate.all()
	check(tb, err)
	want, err := c.sqlite.all()
	check(tb, err)
	if len(want) != c.data.size || !slices.Equal(got, want) {
		tb.Fatalf("the rows differ: gstate has %d, and SQLite has %d of %d", len(got), len(want), c.data.size)
	}
}

func cpuTime(tb testing.TB) time.Duration {
	var usage syscall.Rusage
	check(tb, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func check(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}
