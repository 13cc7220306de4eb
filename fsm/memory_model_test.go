package fsm

import (
	"testing"

	"example.com/gstate/tree"
)

// The figures are what the binaries of releases c75bdd97 (level 3) and 86f8da97 (level 4) report as the
// size of the state after each write into an empty cluster. Never change them: a leader that misjudges
// an older member either overfills it or rejects writes that fit. If this test fails after a change to the
// representation, keep the former estimate for the former MemoryModel.
func TestModelsMatchTheReleases(t *testing.T) {
	value := func(v any) tree.Value {
		converted, err := tree.ValueOf(v)
		if err != nil {
			t.Fatal(err)
		}
		return converted
	}
	flat := value(map[string]any{"id": 1, "name": "Anna", "admin": false})
	nested := value(map[string]any{"id": 1, "home": map[string]any{"zip": 150, "city": "Oslo"}, "tags": []any{"a", "b"}})
	for name, c := range map[string]struct {
		operations     []Operation
		level3, level4 int64
	}{
		"leaf":          {[]Operation{write(OpSet, text(100), "x")}, 689, 365},
		"flat record":   {[]Operation{write(OpSet, flat, "users", "x")}, 1385, 701},
		"nested record": {[]Operation{write(OpSet, nested, "users", "x")}, 2164, 1348},
		"lease":         {[]Operation{write(OpSet, text(100), "x"), day("x")}, 3026, 2141},
		"on-leave":      {[]Operation{write(OpSet, text(100), "x"), onLeave(tree.Path{"x"}, write(OpSet, nested, "y"))}, 3083, 13385},
	} {
		for level, want := range map[Level]int64{3: c.level3, 4: c.level4} {
			d := newDriver(t, level)
			d.must(c.operations...)
			for range 2 { // starts the lease
				d.send(EncodeTick(1))
			}
			model := MemoryModel(level)
			// What a release stores differs from its count by at most the empty lists of the lifetime index.
			if counted, stored := model.Counted(d.State()), model.State(d.State()); counted != want || stored < want-4*fieldMemory {
				t.Errorf("%s at level %d: counted %d and stored %d bytes, want %d", name, level, counted, stored, want)
			}
		}
	}
}

// The figures are State.Memory in release 21d5edaf. Never change them.
func TestNarrowModelMatchesItsRelease(t *testing.T) {
	for fields, want := range map[int]int64{8: 8220, 24: 14172, 40: 24138} {
		d := newDriver(t, 6)
		d.must(write(OpSet, counters(fields), "users", "x"), onLeave(tree.Path{"users", "x"}, write(OpSet, counters(fields), "y")))
		if got := MemoryModel(6).Counted(d.State()); got != want {
			t.Errorf("%d fields: counted %d bytes, want %d", fields, got, want)
		}
	}
}
