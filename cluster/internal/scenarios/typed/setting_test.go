package typed

import (
	"errors"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func expectSetting[T any](t *testing.T, s *cluster.Setting[T], want T, wantErr error) {
	t.Helper()
	got, err := s.Get()
	if !reflect.DeepEqual(got, want) || !errors.Is(err, wantErr) {
		t.Errorf("got %+v, %v, want %+v, %v", got, err, want, wantErr)
	}
}

func TestSettingKeepsItsLastGoodValue(t *testing.T) {
	var log scenarios.LogRecorder
	tune := func(cfg *cluster.Config) { cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil))) }
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		idle := cluster.NewSetting(node, tree.Path{"setting"}, time.Hour)
		expectReports := func(want int) {
			t.Helper()
			lines := slices.DeleteFunc(log.Take(), func(line string) bool { return line != "ERROR setting has a bad value; keeping the last good one" })
			if len(lines) != want {
				t.Errorf("%d reports, want %d", len(lines), want)
			}
		}
		expectSetting(t, idle, time.Hour, nil)
		scenarios.StoreSetting(t, node, `"30m"`)
		expectSetting(t, idle, 30*time.Minute, nil)
		for _, bad := range []string{`"soon"`, `null`, `{"a":1}`} {
			for range 2 {
				scenarios.StoreSetting(t, node, bad)
				var readers sync.WaitGroup
				for range 4 {
					readers.Go(func() { expectSetting(t, idle, 30*time.Minute, cluster.ErrWrongKind) })
				}
				readers.Wait()
			}
			expectReports(1)
		}

		scenarios.StoreSetting(t, node, `"5m"`) // no call sees this value
		scenarios.StoreSetting(t, node, `"5 minutes"`)
		scenarios.StoreSetting(t, node, `"five minutes"`)
		expectSetting(t, idle, 5*time.Minute, cluster.ErrWrongKind)
		expectSetting(t, cluster.NewSetting(node, tree.Path{"setting"}, time.Hour), 5*time.Minute, cluster.ErrWrongKind)
		expectReports(2)

		for i := range 20 { // too many for the search of the history
			scenarios.StoreSetting(t, node, `"`+string(rune('a'+i))+`"`)
		}
		expectSetting(t, idle, 5*time.Minute, cluster.ErrWrongKind)
		expectSetting(t, cluster.NewSetting(node, tree.Path{"setting"}, time.Hour), time.Hour, cluster.ErrWrongKind)

		if _, err := idle.Ref().Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectSetting(t, idle, time.Hour, nil)
	})
}

func TestSettingAfterARestartAndARestore(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, id := v.Node(v.Leader()), v.Follower()
		scenarios.StoreSetting(t, leader, `1`)
		backup, err := leader.Backup(t.Context(), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		scenarios.StoreSetting(t, leader, `2`)
		scenarios.StoreSetting(t, leader, `"three"`)
		v.Stop(id)
		v.Net.Isolate(id)
		s := cluster.NewSetting(v.Start(id), tree.Path{"setting"}, 7)
		expectSetting(t, s, 7, cluster.ErrNotReady)
		v.Net.HealAll()
		v.Converged()
		if _, err := v.Node(id).Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectSetting(t, s, 2, cluster.ErrWrongKind)
		if _, err := v.Node(id).Restore(t.Context(), backup, nil); err != nil {
			t.Fatal(err)
		}
		expectSetting(t, s, 1, nil)
	})
}

type poolSetting struct {
	Size    int
	Enabled bool
	Retry   *retrySetting
	Weights map[string]int
	Steps   []retrySetting
}

type retrySetting struct {
	Count int
	Delay time.Duration
}

var errNoSize = errors.New("size must be positive")

func (p *poolSetting) Validate() error {
	if p.Size <= 0 {
		return errNoSize
	}
	return nil
}

func TestSettingFillsInAndValidatesAStruct(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		defaults := func() poolSetting {
			return poolSetting{4, true, &retrySetting{3, time.Second}, map[string]int{"a": 1}, []retrySetting{{1, 1}, {2, 2}}}
		}
		s, pointer := cluster.NewSetting(node, tree.Path{"setting"}, defaults()), cluster.NewSetting(node, tree.Path{"setting"}, new(defaults()))
		scenarios.StoreSetting(t, node, `{"Enabled":false,"Retry":{"Delay":"2s"},"Weights":{"b":2},"Steps":[{"Count":5}],"Newer":1}`)
		want := poolSetting{4, false, &retrySetting{3, 2 * time.Second}, map[string]int{"b": 2}, []retrySetting{{5, 0}}}
		expectSetting(t, s, want, nil)
		expectSetting(t, pointer, &want, nil)
		scenarios.StoreSetting(t, node, `{"Size":0,"Retry":{"Count":9}}`)
		expectSetting(t, s, want, errNoSize)
		expectSetting(t, pointer, &want, cluster.ErrInvalid)
		scenarios.StoreSetting(t, node, `null`) // Validate panics on a nil pointer
		expectSetting(t, pointer, &want, cluster.ErrInvalid)
		scenarios.StoreSetting(t, node, `{"Size":4}`)
		expectSetting(t, s, defaults(), nil)
		scenarios.AwaitIdle()
		n := testing.AllocsPerRun(100, func() { s.GetShared() })
		if n != 0 {
			t.Errorf("GetShared makes %v allocations", n)
		}
	})
}

func TestMetricNamesABadSettingThatNobodyReads(t *testing.T) {
	type database struct{ Port int }
	testcluster.Run(t, 1, scenarios.NoHistory, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		expect := func(want ...cluster.Sample) {
			t.Helper()
			metrics := node.Metrics()
			i := slices.IndexFunc(metrics, func(m cluster.Metric) bool { return m.Name == "gstate_setting_invalid" })
			if i < 0 {
				t.Fatal("the metric is missing")
			} else if got := metrics[i].Samples; !reflect.DeepEqual(got, want) {
				t.Errorf("samples %v, want %v", got, want)
			}
		}
		bad := cluster.Sample{Label: "setting", Value: 1}
		cluster.NewSetting(node, tree.Path{"setting"}, database{5432})
		cluster.NewSetting(node, tree.Path{"setting"}, &database{5432})
		expect()
		scenarios.StoreSetting(t, node, `{"Port":"5433"}`)
		expect(bad)

		v.Stop("a")
		node = v.Start("a")
		scenarios.Must(node.Read(testcluster.Within(t, time.Minute)))
		cluster.NewSetting(node, tree.Path{"setting"}, database{5432})
		expect(bad)
		scenarios.StoreSetting(t, node, `{"Port":5433}`)
		expect()
	})
}
