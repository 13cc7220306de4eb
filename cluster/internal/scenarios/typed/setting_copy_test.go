package typed

import (
	"errors"
	"iter"
	"log/slog"
	"net/netip"
	"regexp"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestACallersEditOfASettingReachesNoOtherCaller(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		good := func() poolSetting {
			return poolSetting{4, true, &retrySetting{3, time.Second}, map[string]int{"a": 1}, []retrySetting{{1, 1}}}
		}
		spoil := func(p poolSetting) poolSetting {
			p.Size, p.Retry.Count, p.Weights["a"], p.Steps[0].Count = 0, -1, -1, -1
			return p
		}
		fallback := good()
		s := cluster.NewSetting(node, tree.Path{"setting"}, fallback)
		spoil(fallback)
		next, stop := iter.Pull2(s.Watch(t.Context()))
		defer stop()
		for _, state := range []string{"missing", "stored", "bad"} {
			var wantErr error
			switch state {
			case "stored":
				scenarios.Must(s.Put(t.Context(), good()))
			case "bad":
				scenarios.StoreSetting(t, node, `{"Size":0}`)
				wantErr = errNoSize
			}
			value, _ := s.Get()
			_, err := s.Put(t.Context(), spoil(value))
			if !errors.Is(err, errNoSize) {
				t.Errorf("%s: Put returns %v", state, err)
			}
			event, _, _ := next()
			spoil(event.Value)
			_, err = s.Update(t.Context(), func(p poolSetting) (poolSetting, error) { return spoil(p), nil })
			if !errors.Is(err, errNoSize) {
				t.Errorf("%s: Update returns %v", state, err)
			}
			expectSetting(t, s, good(), wantErr)
		}
	})
}

// matchSetting has fields that are not stored, and no stored map, slice or pointer.
type matchSetting struct {
	Pattern string
	Since   time.Time
	Host    netip.Addr
	Limits  struct {
		Burst int
		unit  string
	}
	Log      *slog.Logger `json:"-"`
	hits     map[string]int
	compiled *regexp.Regexp
}

func (m *matchSetting) Validate() (err error) {
	if m.Log == nil {
		return errors.New("no logger")
	}
	m.compiled, err = regexp.Compile(m.Pattern)
	return err
}

func TestASettingKeepsTheFieldsThatAreNotStored(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		fallback := matchSetting{Pattern: "a", Log: slog.New(slog.DiscardHandler), hits: map[string]int{}, compiled: regexp.MustCompile("a")}
		fallback.Limits.unit = "s"
		s := cluster.NewSetting(node, tree.Path{"setting"}, fallback)
		check := func(got matchSetting, pattern string) {
			t.Helper()
			if got.Log != fallback.Log || got.hits == nil || got.Limits.unit != "s" || got.compiled.String() != pattern {
				t.Fatalf("got %+v, want the default's fields and the pattern %s", got, pattern)
			}
			before := fallback.hits["x"]
			got.hits["x"]++
			if fallback.hits["x"] == before {
				t.Error("an unexported map is not shared")
			}
		}
		check(scenarios.Must(s.Get()), "a")
		scenarios.StoreSetting(t, node, `{"Pattern":"b","Limits":{"Burst":2},"Host":"192.0.2.1"}`)
		check(scenarios.Must(s.Get()), "b")
		scenarios.Must(s.Update(t.Context(), func(m matchSetting) (matchSetting, error) {
			check(m, "b")
			m.Pattern = "c"
			return m, nil
		}))
		check(scenarios.Must(s.Get()), "c")
		scenarios.Must(s.Put(t.Context(), matchSetting{Pattern: "d"}))
		check(scenarios.Must(s.Get()), "d")

		scenarios.AwaitIdle()
		n := testing.AllocsPerRun(100, func() { s.Get() })
		if n != 0 {
			t.Errorf("Get makes %v allocations", n)
		}
	})
}
