package load

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func countOf(rows []Row, key Key, kind Kind) float64 {
	if at := slices.IndexFunc(rows, func(r Row) bool { return r.Key == key }); at >= 0 {
		return rows[at].Counts[kind]
	}
	return 0
}

func TestDistinctKeysAndCallersStayBoundedAndHideNoHotOne(t *testing.T) {
	m, each := NewMeter("node"), tier.Pick(50_000, 1_000_000)
	hot := author.With(t.Context(), "hot")
	for i := range each {
		id := strconv.Itoa(i)
		m.Record(author.With(t.Context(), id), Writes, tree.Path{"app", "users", id, "name"})
		m.Record(hot, Writes, tree.Path{"app", "users"}, "anna")
		m.Record(t.Context(), Reads, tree.Path{id})
		if n := len(m.mu.current[Writes].samples); n > maxSamples {
			t.Fatalf("%d samples", n)
		}
		if (i+1)%(each/seconds) == 0 {
			m.advance()
		}
	}
	r := m.Report()
	for what, got := range map[string]float64{
		"hot key":       countOf(r.Paths, Key{"app.users.anna", false}, Writes),
		"other keys":    countOf(r.Paths, Key{"app.users", true}, Writes),
		"hot caller":    countOf(r.Callers, Key{"hot", false}, Writes),
		"node's reads":  countOf(r.Callers, Key{"node", false}, Reads),
		"root children": countOf(r.Paths, Key{"", true}, Reads),
	} {
		if math.Abs(got/float64(each)-1) > 0.35 { // 7 standard deviations
			t.Errorf("%s: %v, want about %d", what, got, each)
		}
	}
	if len(r.Paths) != maxRows || len(r.Callers) != maxRows {
		t.Errorf("%d paths and %d callers", len(r.Paths), len(r.Callers))
	}
	m.Record(hot, Writes, tree.Path{"quiet"})
	for range seconds {
		m.advance()
	}
	if got := m.Report().Paths; !slices.Equal(got, []Row{{Key{Name: "quiet"}, Counts{Writes: 1}}}) {
		t.Errorf("after the burst: %v", got)
	}
}

func TestManyWatchesAreExtrapolated(t *testing.T) {
	m := NewMeter("node")
	for i := range 4 * maxWatchSamples {
		m.Open(t.Context(), tree.Path{"users", strconv.Itoa(i)})
	}
	if got := m.Report().Paths; !slices.Equal(got, []Row{{Key{"users", true}, Counts{Watches: 4 * maxWatchSamples}}}) {
		t.Error(got)
	}
}

func TestOnlyWatchDoesNotOutrankABusyWriter(t *testing.T) {
	if rows := (table{{Name: "idle"}: {Watches: 1}, {Name: "busy"}: {Writes: 900}, {Name: "calm"}: {Writes: 1}}).busiest(); rows[0].Name != "busy" {
		t.Error(rows)
	}
}

func TestLongAndInvalidNamesFitInAMessage(t *testing.T) {
	for _, text := range []string{"<", "\x00", "\xff", `"`, "k"} {
		m := NewMeter("node")
		for i := range maxSamples {
			name := strconv.Itoa(i) + strings.Repeat(text, 60+i)
			m.Record(author.With(t.Context(), name), Writes, slices.Repeat(tree.Path{name}, i))
		}
		m.advance()
		if r, err := Decode(m.Report().Encode()); err != nil || len(r.Paths) == 0 {
			t.Errorf("%q: %v, %v", text, r, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"nodes":1,"paths":[{"name":"a.b.c.d.e.f.g","counts":[1]},{"name":"\"","counts":[99]}],"callers":[]}`))
	f.Add([]byte(`{"paths":[{"counts":[1e308]}]}`))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if r, err := Decode(encoded); err == nil && Merge(r, r).Encode() == nil {
			t.Error("the sum cannot be encoded")
		}
	})
}

// BenchmarkRecord measures the mean cost of an operation at several rates.
func BenchmarkRecord(b *testing.B) {
	ctx, path := author.With(context.Background(), "billing"), tree.Path{"users", "user-12345"}
	for _, rate := range []int{100, 10_000, 100_000} {
		b.Run("per-second="+strconv.Itoa(rate), func(b *testing.B) {
			m := NewMeter("node")
			b.ReportAllocs()
			for left := rate; b.Loop(); left-- {
				if m.Record(ctx, Writes, path); left == 0 {
					m.advance()
					left = rate
				}
			}
		})
	}
}

func TestSampledEventAllocatesNoNames(t *testing.T) {
	m := NewMeter("a")
	w := m.Open(t.Context(), tree.Path{"users", "ada"})
	if allocs := testing.AllocsPerRun(maxSamples-1, func() { m.RecordEvent(w) }); allocs > 0 {
		t.Errorf("an event makes %v allocations, want 0", allocs)
	}
}
