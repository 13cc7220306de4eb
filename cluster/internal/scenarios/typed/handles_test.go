package typed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

type hook struct {
	Tenant string `json:"tenant"`
	Rank   int    `json:"rank,omitempty"`
}

func TestPagesFromAnyInstanceYieldUnchangedMatchesOnce(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, path := t.Context(), tree.Path{"hooks"}
		nodes := []*cluster.Node{c.Node("a"), c.Node(c.AddMirror())}
		hooks := cluster.NewMap[hook](nodes[0], path)
		defer scenarios.Must(hooks.AddIndex("tenant", "rank"))()
		var want, got []string
		var before uint64
		for i := range 30 {
			want = append(want, fmt.Sprint(i))
			before = scenarios.Must(hooks.Put(ctx, want[i], hook{"acme", 1 - i/10}))
		}
		search := cluster.Search{Where: tree.Field("tenant").Equals("acme"), OrderBy: "rank", Descending: true, Limit: 4}
		for i := 0; i == 0 || search.After != ""; i++ {
			node := nodes[i%2]
			page := scenarios.Must(cluster.NewMap[hook](node, path).FindFrom(scenarios.Must(node.Read(ctx)), search))
			for _, entry := range page.Entries {
				got = append(got, entry.Key)
			}
			search.After = page.Next
			scenarios.Must(hooks.Remove(ctx, got[len(got)-1]))
			scenarios.Must(hooks.Put(ctx, fmt.Sprint("new", i), hook{"acme", 2}))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the pages have %v", got)
		}
		if past := scenarios.Must(hooks.FindFrom(scenarios.Must(nodes[0].TreeAt(ctx, before, tree.Subtree(path))), search)); past.Entries[3].Key != "3" {
			t.Errorf("the first page was %v", past)
		}
		scenarios.Must(nodes[0].Put(ctx, tree.Path{"hooks", "new0", "rank"}, "high"))
		if page, err := hooks.Find(search); !errors.Is(err, cluster.ErrWrongKind) || len(page.Entries) != 3 || page.Next == "" {
			t.Errorf("with a bad entry: %v, %v", page, err)
		}
		if _, err := hooks.AddIndex("Tenant"); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("an index on a misspelled field: %v", err)
		}
	})
}

type retries struct {
	Enabled  bool            `json:"enabled,omitempty"`
	Attempts int             `json:"attempts,omitempty"`
	Weights  map[string]int  `json:"weights,omitempty"`
	Codes    []int           `json:"codes,omitempty"`
	Backup   *hook           `json:"backup,omitempty"`
	Since    time.Time       `json:"since,omitzero"`
	Raw      json.RawMessage `json:"raw,omitempty"`
}

func (r retries) Validate() error {
	if r.Attempts < 0 {
		return errors.New("negative attempts")
	}
	return nil
}

func defaultRetries() retries {
	return retries{true, 8, map[string]int{"a": 1, "b": 2}, []int{500}, &hook{"x", 1}, time.Unix(9, 0).UTC(), nil}
}

func TestSettingWritesAndWatchAgreeWithGet(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, path := t.Context(), c.Node("a"), tree.Path{"retries"}
		s := cluster.NewSetting(node, path, defaultRetries())
		next, stop := iter.Pull2(s.Watch(ctx, cluster.OnlyChanges()))
		defer stop()
		check := func(want retries, wantErr error) {
			t.Helper()
			event, err, _ := next()
			got, getErr := s.Get()
			if !reflect.DeepEqual(event.Value, want) || !reflect.DeepEqual(got, want) || !errors.Is(getErr, wantErr) || !errors.Is(err, wantErr) {
				t.Fatalf("Get gives %v and Watch %v, %v; want %v, %v", got, event.Value, err, want, wantErr)
			}
		}
		check(defaultRetries(), nil)
		for stored, change := range map[string]func(*retries){
			`"enabled":false`:         func(r *retries) { r.Enabled = false },
			`"weights":{"b":2}`:       func(r *retries) { delete(r.Weights, "a") },
			`"weights":{"a":3,"b":2}`: func(r *retries) { r.Weights["a"] = 3 },
			`"codes":null`:            func(r *retries) { r.Codes = nil },
			`"backup":null`:           func(r *retries) { r.Backup = nil },
			`"backup":{"rank":0}`:     func(r *retries) { r.Backup.Rank = 0 },
		} {
			for _, others := range []string{"", `"added":1,"attempts":8,`} {
				if scenarios.Must(node.Delete(ctx, path)); others != "" {
					scenarios.Must(node.Put(ctx, path, map[string]int{"added": 1, "attempts": 8}))
				}
				scenarios.Must(s.Update(ctx, func(r retries) (retries, error) { change(&r); return r, nil }))
				want := defaultRetries()
				change(&want)
				check(want, nil)
				if item, _ := node.Tree().Get(path); item.Value().String() != "{"+others+stored+"}" {
					t.Errorf("stored %v, want %s%s", item.Value(), others, stored)
				}
			}
		}
		scenarios.Must(s.Put(ctx, retries{}))
		check(retries{}, nil)
		if _, err := s.Put(ctx, retries{Attempts: -1}); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("Put of a bad value: %v", err)
		}
		scenarios.Must(node.Put(ctx, path, "bad"))
		check(retries{}, cluster.ErrWrongKind)
		scenarios.Must(s.Update(ctx, func(r retries) (retries, error) { r.Attempts++; return r, nil }))
		check(retries{Attempts: 1}, nil)
		scenarios.Must(node.Delete(ctx, path))
		check(defaultRetries(), nil)

		limit := cluster.NewSetting(node, tree.Path{"limit"}, 1)
		scenarios.Must(limit.Update(ctx, func(n int) (int, error) { return n - 1, nil }))
		expectSetting(t, limit, 0, nil)
	})
}

func checkAllHandles[T any](t *testing.T, node *cluster.Node, value T, want error) {
	ctx, path := t.Context(), tree.Path{"value"}
	jobs := scenarios.Must(recipe.NewJobs[T](node, tree.Path{"jobs"}, recipe.QueueConfig{TTL: time.Minute}))
	second := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"Ref.Put":     second(cluster.NewRef[T](node, path).Put(ctx, value)),
		"Ref.PutOps":  second(node.Apply(ctx, cluster.NewRef[T](node, path).PutOps(value)...)),
		"Map.Put":     second(cluster.NewMap[T](node, tree.Path{"map"}).Put(ctx, "a", value)),
		"Setting.Put": second(cluster.NewSetting(node, path, *new(T)).Put(ctx, value)),
		"Jobs.Put":    second(jobs.Put(ctx, value)),
		"Jobs.PutOps": second(jobs.PutOps(value, recipe.PutOptions{})),
	} {
		if !errors.Is(err, want) {
			t.Errorf("%s of %#v: got %v, want %v", name, value, err, want)
		}
	}
}

func TestHandlesAcceptAndRefuseTheSameValues(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		checkAllHandles(t, node, outcome{errors.New("x")}, cluster.ErrInvalid)
		checkAllHandles(t, node, json.Number("1.000000000000000001"), cluster.ErrInvalid)
		checkAllHandles(t, node, json.RawMessage(`{"n": 0.10000000000000001}`), nil)
		checkAllHandles(t, node, (*user)(nil), nil)
		checkAllHandles(t, node, struct{ Body []byte }{[]byte("{ }")}, nil)
	})
}

func TestAcknowledgementStoresARecordWithItsTTL(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		hooks := cluster.NewMap[hook](c.Node("a"), tree.Path{"hooks"}).WithTTL(time.Hour)
		jobs := scenarios.Must(recipe.NewJobs[hook](c.Node("a"), tree.Path{"jobs"}, recipe.QueueConfig{TTL: time.Minute}))
		key := scenarios.Must(jobs.Put(ctx, hook{Tenant: "acme"}))
		err := jobs.Work(ctx, 1, func(_ context.Context, job *recipe.Job[hook]) error {
			job.OnAck(hooks.Ref(job.Key()).InsertOps(job.Value)...)
			return nil
		})
		if left, _ := hooks.Ref(key).TTL(); left.Round(time.Minute) != time.Hour || scenarios.Must(hooks.Len()) != 1 {
			t.Errorf("%d records, with a TTL of %v, after %v", scenarios.Must(hooks.Len()), left, err)
		}
	})
}

func TestTypedOperationsCommitTogetherInFiringsAndAcknowledgements(t *testing.T) {
	for name, commit := range map[string]func(context.Context, *cluster.Node, tree.Path, []cluster.Op) error{
		"firing": func(ctx context.Context, node *cluster.Node, path tree.Path, ops []cluster.Op) error {
			schedule := scenarios.Must(recipe.NewSchedule(node, path, recipe.ScheduleConfig{When: recipe.Every(time.Second)}))
			return schedule.Run(ctx, func(ctx context.Context, f recipe.Firing) error { return f.Commit(ctx, ops...) })
		},
		"acknowledgement": func(ctx context.Context, node *cluster.Node, path tree.Path, ops []cluster.Op) error {
			jobs := scenarios.Must(recipe.NewJobs[int](node, path, recipe.QueueConfig{TTL: time.Minute}))
			scenarios.Must(jobs.Put(ctx, 1))
			return jobs.Work(ctx, 1, func(_ context.Context, job *recipe.Job[int]) error { job.OnAck(ops...); return nil })
		},
	} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node("a")
			m := cluster.NewMap[json.Number](node, tree.Path{"numbers"}).WithTTL(time.Hour)
			scenarios.Must(m.Put(t.Context(), "old", "1"))
			for i, test := range []struct {
				insert []cluster.Op
				want   string
			}{
				{m.Ref("old").InsertOps("2"), `{"old":1}`},
				{m.Ref("new").InsertOps("1.000000000000000001"), `{"old":1}`},
				{m.Ref("new").InsertOps("2"), `{"new":2,"put":3}`},
			} {
				ops := append(slices.Concat(m.Ref("put").PutOps("3"), test.insert), cluster.Remove(m.Ref("old").Path()))
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				err := commit(ctx, node, tree.Path{fmt.Sprint("recipe", i)}, ops)
				cancel()
				if item, _ := node.Tree().Get(m.Path()); item.Value().String() != test.want || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%s %d: stored %v, want %s; ended with %v", name, i, item.Value(), test.want, err)
				}
			}
			for _, key := range []string{"new", "put"} {
				if left, _ := m.Ref(key).TTL(); left.Round(time.Minute) != time.Hour {
					t.Errorf("%s: %s has a TTL of %v", name, key, left)
				}
			}
		})
	}
}

func TestOversizedTransactionQueryPointsToFindIn(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const records = 1024
		node := c.Node("a")
		scenarios.Must(node.Put(t.Context(), tree.Path{"users"}, make([]int, records)))
		tests := slices.Repeat([]tree.Condition{tree.Field("").Equals(1)}, protocol.MaxQueryWork/records)
		query := scenarios.Must(tree.Subtree(tree.Path{"users"}).Select(tree.Count().Where(tree.Or(tests...))))
		_, err := node.Transact(t.Context(), func(tx *cluster.Tx) error { tx.Query(query); return nil })
		if !errors.Is(err, cluster.ErrTooLarge) || !strings.Contains(err.Error(), "Map.FindIn") {
			t.Errorf("got %v", err)
		}
	})
}
