package typed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// user is the value type in most tests of typed handles.
type user struct {
	Name string `json:"name"`
	Age  int    `json:"age"`
}

// TestUpdatesOfARefLoseNothing increments one field from all nodes concurrently, while other writes
// change neighboring data.
func TestUpdatesOfARefLoseNothing(t *testing.T) {
	const each = 20
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		if _, err := cluster.NewRef[user](v.Nodes["a"], tree.Path{"anna"}).Insert(testcluster.Within(t, time.Minute), user{Name: "Anna"}); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		var all sync.WaitGroup
		for id, node := range v.Nodes {
			all.Go(func() {
				for range each {
					ref := cluster.NewRef[user](node, tree.Path{"anna"})
					if _, err := ref.Update(testcluster.Within(t, time.Hour), birthday); err != nil {
						t.Error(err)
					}
				}
			})
			all.Go(func() {
				for i := range each {
					if _, err := node.Set(testcluster.Within(t, time.Hour), tree.Path{"anna", "seen", id}, i); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
		v.Converged()
		item, _ := v.Nodes["b"].Tree().Get(tree.Path{"anna"})
		want := fmt.Sprintf(`{"age":%d,"name":"Anna","seen":{"a":%[2]d,"b":%[2]d,"c":%[2]d}}`, 3*each, each-1)
		if item.Value().String() != want {
			t.Errorf("%v, want %s", item.Value(), want)
		}
	})
}

func birthday(u user) (user, error) {
	u.Age++
	return u, nil
}

// TestUpdateOfARefIsDecidedWhereItIsApplied updates an item on a lagging node, which still sees a
// deleted item or does not see a new one yet.
func TestUpdateOfARefIsDecidedWhereItIsApplied(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, late := v.Leader(), v.Follower()
		v.Net.Delay(leader, late, 300*time.Millisecond)
		here := cluster.NewRef[user](v.Nodes[leader], tree.Path{"anna"})
		there := cluster.NewRef[user](v.Nodes[late], tree.Path{"anna"})
		if _, err := here.Insert(testcluster.Within(t, time.Minute), user{"Anna", 41}); err != nil {
			t.Fatal(err)
		}
		if entry, err := there.Get(); entry.Exists || err != nil {
			t.Fatalf("it is not late: %+v, %v", entry, err)
		}
		if _, err := there.Update(testcluster.Within(t, time.Minute), birthday); err != nil {
			t.Errorf("an update of what this instance did not see: %v", err)
		}
		if _, err := here.Remove(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		if entry, err := there.Get(); entry.Value != (user{"Anna", 42}) || err != nil {
			t.Fatalf("it is not late: %+v, %v", entry, err)
		}
		_, err := there.Update(testcluster.Within(t, time.Minute), birthday)
		var failed *cluster.Error
		if !errors.Is(err, cluster.ErrNotFound) || !errors.As(err, &failed) || failed.Operation != "update" || !failed.Path.Equal(tree.Path{"anna"}) {
			t.Errorf("an update of what is gone: %v", err)
		}
	})
}

// release2 is the user type of a newer release.
type release2 struct {
	user
	Mail  string            `json:"mail"`
	Rooms map[string]room2  `json:"rooms"`
	Tags  map[string]string `json:"tags,omitempty"`
}

type room2 struct {
	Floor int  `json:"floor"`
	Quiet bool `json:"quiet"`
}

// release1 is the user type of an older release, with fewer fields.
type release1 struct {
	user
	Rooms map[string]struct {
		Floor int `json:"floor"`
	} `json:"rooms"`
}

func TestUpdateKeepsFieldsThatTheTypeDoesNotKnow(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		newer, older := cluster.NewRef[release2](node, tree.Path{"anna"}), cluster.NewRef[release1](node, tree.Path{"anna"})
		anna := release2{user: user{"Anna", 41}, Mail: "anna@x", Rooms: map[string]room2{"1": {1, true}, "2": {2, true}}}
		if _, err := newer.Put(testcluster.Within(t, time.Minute), anna); err != nil {
			t.Fatal(err)
		}
		_, err := older.Update(testcluster.Within(t, time.Minute), func(u release1) (release1, error) {
			first := u.Rooms["1"]
			first.Floor = 7
			u.Rooms["1"] = first
			delete(u.Rooms, "2")
			u.Age++
			return u, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		want := release2{user: user{"Anna", 42}, Mail: "anna@x", Rooms: map[string]room2{"1": {7, true}}}
		if entry, err := newer.Get(); !reflect.DeepEqual(entry.Value, want) || err != nil {
			t.Errorf("after an update by an older release: %+v, %v", entry.Value, err)
		}
		if _, err := older.Put(testcluster.Within(t, time.Minute), release1{user: user{"Anna", 43}}); err != nil {
			t.Fatal(err)
		}
		if entry, err := newer.Get(); !reflect.DeepEqual(entry.Value, release2{user: user{"Anna", 43}}) || err != nil {
			t.Errorf("set does not replace: %+v, %v", entry.Value, err)
		}
	})
}

// TestUpdateDropsUnknownFieldsThatHideWhatItWrites: encoding/json matches field names
// case-insensitively, so a preserved field could shadow the written one.
func TestUpdateDropsUnknownFieldsThatHideWhatItWrites(t *testing.T) {
	type capital struct{ Age int }
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"anna", "age"}, 41); err != nil {
			t.Fatal(err)
		}
		ref := cluster.NewRef[capital](node, tree.Path{"anna"})
		_, err := ref.Update(testcluster.Within(t, time.Minute), func(c capital) (capital, error) { return capital{c.Age + 1}, nil })
		if entry, got := ref.Get(); err != nil || got != nil || entry.Value.Age != 42 {
			t.Errorf("%+v, %v, %v", entry, err, got)
		}
	})
}

// TestRefReadsWhatItHasWritten overwrites values of any kind, and checks that repeating the write
// changes nothing.
func TestRefReadsWhatItHasWritten(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		readsBack(t, node, user{"Anna", 41})
		readsBack(t, node, user{})
		readsBack(t, node, &user{"Anna", 41})
		readsBack[*user](t, node, nil)
		readsBack(t, node, 0)
		readsBack(t, node, int64(1)<<62)
		readsBack(t, node, 3.0)
		readsBack(t, node, "")
		readsBack(t, node, false)
		readsBack(t, node, 5*time.Second)
		readsBack(t, node, time.Unix(1, 0).UTC())
		readsBack(t, node, []byte{0, 255})
		readsBack(t, node, []string{"a", "b"})
		readsBack(t, node, []string{})
		readsBack[[]string](t, node, nil)
		readsBack(t, node, map[string]int{"a": 1})
		readsBack(t, node, map[string]int{})
		readsBack[map[string]int](t, node, nil)
		readsBack(t, node, json.RawMessage(`{"a":[1,2.5]}`))
		readsBack[any](t, node, map[string]any{"a": []any{int64(1), 1.0, nil}})
		readsBack[any](t, node, nil)
		readsBack(t, node, tree.NullValue())
		readsBack(t, node, tree.ArrayValue(tree.IntValue(1), tree.BytesValue([]byte("x"))))
	})
}

func readsBack[T any](t *testing.T, node *cluster.Node, value T) {
	t.Helper()
	ref := cluster.NewRef[T](node, tree.Path{"box", "value"})
	existing := []any{nil, "leaf", []any{1, map[string]any{"b": 2}}, map[string]any{"a": 1, "z": map[string]any{}}}
	for _, before := range existing {
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"box", "value"}, before); err != nil {
			t.Fatal(err)
		}
		written, err := ref.Put(testcluster.Within(t, time.Minute), value)
		entry, got := ref.Get()
		if err != nil || got != nil || !entry.Exists || entry.Key != "value" || !reflect.DeepEqual(entry.Value, value) {
			t.Errorf("%T: %v over %v: reads %+v, %v, %v", value, value, before, entry, err, got)
		}
		if again, err := ref.Put(testcluster.Within(t, time.Minute), value); again != written || err != nil {
			t.Errorf("%T: %v again: revision %d after %d, %v", value, value, again, written, err)
		}
	}
	if _, err := ref.Delete(testcluster.Within(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := ref.Put(testcluster.Within(t, time.Minute), value); err != nil {
		t.Fatal(err)
	}
	if entry, err := ref.Get(); err != nil || !reflect.DeepEqual(entry.Value, value) {
		t.Errorf("%T: %v over nothing: reads %+v, %v", value, value, entry, err)
	}
}

func TestRefDistinguishesMissingFromNull(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		pointer, plain := cluster.NewRef[*user](node, tree.Path{"x"}), cluster.NewRef[user](node, tree.Path{"x"})
		if entry, err := pointer.Get(); entry != (cluster.Entry[*user]{Key: "x"}) || err != nil {
			t.Errorf("nothing: %+v, %v", entry, err)
		}
		revision, err := pointer.Insert(testcluster.Within(t, time.Minute), nil)
		if err != nil {
			t.Fatal(err)
		}
		if entry, err := pointer.Get(); entry != (cluster.Entry[*user]{Key: "x", Exists: true, Revision: revision}) || err != nil {
			t.Errorf("null: %+v, %v", entry, err)
		}
		if entry, err := plain.Get(); !errors.Is(err, cluster.ErrWrongKind) || !entry.Exists || entry.Value != (user{}) {
			t.Errorf("null as a struct: %+v, %v", entry, err)
		}
	})
}

func TestWrongShapeIsAnError(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		for _, stored := range []any{"text", 1.5, true, nil, []any{1}, map[string]any{"name": "Anna", "age": "41"}} {
			revision, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"anna"}, stored)
			if err != nil {
				t.Fatal(err)
			}
			ref := cluster.NewRef[user](node, tree.Path{"anna"})
			entry, err := ref.Get()
			var failed *cluster.Error
			if !errors.Is(err, cluster.ErrWrongKind) || !errors.As(err, &failed) || entry.Value != (user{}) {
				t.Fatalf("%v as a user: %+v, %v", stored, entry, err)
			}
			if failed.Operation != "read" || !failed.Path.Equal(tree.Path{"anna"}) || failed.Revision != revision {
				t.Errorf("the error does not say what and where: %+v", failed)
			}
			if _, err := ref.Update(testcluster.Within(t, time.Minute), birthday); !errors.Is(err, cluster.ErrWrongKind) {
				t.Errorf("an update of %v: %v", stored, err)
			}
		}
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1.5); err != nil {
			t.Fatal(err)
		}
		if entry, err := cluster.NewRef[int](node, tree.Path{"n"}).Get(); !errors.Is(err, cluster.ErrWrongKind) {
			t.Errorf("a fraction as an int: %+v, %v", entry, err)
		}
		if entry, err := cluster.NewRef[*user](node, tree.Path{"n"}).Get(); !errors.Is(err, cluster.ErrWrongKind) || entry.Value != nil {
			t.Errorf("a float as a pointer: %+v, %v", entry, err)
		}
	})
}

func TestRefsTakePartInATransaction(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		from, to := cluster.NewRef[int](node, tree.Path{"accounts", "a"}), cluster.NewRef[int](node, tree.Path{"accounts", "b"})
		if _, err := from.Put(testcluster.Within(t, time.Minute), 10); err != nil {
			t.Fatal(err)
		}
		move := func(tx *cluster.Tx) error {
			if err := from.UpdateIn(tx, func(n int) (int, error) { return n - 3, nil }); err != nil {
				return err
			}
			had, _, err := to.GetIn(tx)
			if err != nil {
				return err
			}
			return to.PutIn(tx, had+3)
		}
		m := &scenarios.Meanwhile{Write: func() {
			if _, err := to.Put(testcluster.Within(t, time.Minute), 100); err != nil {
				t.Error(err)
			}
		}}
		revision, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			err := move(tx)
			m.Happens()
			return err
		})
		a, _ := from.Get()
		b, _ := to.GetFrom(node.Tree())
		if err != nil || m.Runs != 2 || a.Value != 7 || b.Value != 103 || b.Revision != revision.Revision {
			t.Errorf("%+v and %+v after %d runs: %v", a, b, m.Runs, err)
		}
	})
}

func TestWritesOfARefAreMadeUnderConditions(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		ref := cluster.NewRef[user](node, tree.Path{"anna"})
		ctx, stale := testcluster.Within(t, time.Minute), cluster.Exists(tree.Path{"lock"})
		if _, err := ref.Insert(ctx, user{"Anna", 41}, stale); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("insert: %v", err)
		}
		if _, err := ref.Put(ctx, user{"Anna", 41}, stale); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("set: %v", err)
		}
		if _, err := ref.Insert(ctx, user{"Anna", 41}); err != nil {
			t.Fatal(err)
		}
		if _, err := ref.Update(ctx, birthday, stale); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("update: %v", err)
		}
		if _, err := ref.Remove(ctx, stale); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("remove: %v", err)
		}
		if _, err := ref.Delete(ctx, stale); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("delete: %v", err)
		}
		seen, err := ref.Get()
		if err != nil || seen.Value != (user{"Anna", 41}) {
			t.Fatalf("%+v, %v", seen, err)
		}
		if _, err := node.Set(ctx, tree.Path{"anna", "age"}, 42); err != nil {
			t.Fatal(err)
		}
		if _, err := ref.Put(ctx, user{"Anne", 41}, cluster.Unmodified(ref.Path(), seen.Revision)); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("set of what has changed since: %v", err)
		}
		own := errors.New("own")
		if _, err := ref.Update(ctx, func(user) (user, error) { return user{}, own }); err != own {
			t.Errorf("an error of the function: %v", err)
		}
	})
}

func TestInvalidRefWrites(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		_, err := cluster.NewRef[any](node, tree.Path{"x"}).Put(testcluster.Within(t, time.Minute), func() {})
		var failed *cluster.Error
		if !errors.Is(err, cluster.ErrInvalid) || !errors.As(err, &failed) || !failed.Path.Equal(tree.Path{"x"}) {
			t.Errorf("a function: %v", err)
		}
		for _, value := range []any{1, []any{1}, map[string]any{"a": 1}} {
			if _, err := cluster.NewRef[any](node, nil).Put(testcluster.Within(t, time.Minute), value); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("%v at the root: %v", value, err)
			}
		}
		if node.Tree().Revision() != 0 {
			t.Errorf("something was written: %v", node.Tree().Root().Value())
		}
	})
}

// TestRefWatchContinuesAfterADecodeError also checks that the error names the path.
func TestRefWatchContinuesAfterADecodeError(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, reader := v.Nodes[v.Leader()], v.Nodes[v.Follower()]
		ctx, cancel := context.WithCancel(t.Context())
		var got []string
		done := make(chan struct{})
		go func() {
			defer close(done)
			for event, err := range cluster.NewRef[*user](reader, tree.Path{"anna"}).Watch(ctx, cluster.EveryChange()) {
				switch {
				case errors.Is(err, cluster.ErrWrongKind):
					got = append(got, fmt.Sprint(event.Revision, " wrong ", event.Event.Value))
				case err != nil:
					got = append(got, fmt.Sprint(err))
				case event.Value == nil:
					got = append(got, fmt.Sprint(event.Revision, " nil ", event.Exists))
				default:
					got = append(got, fmt.Sprint(event.Revision, " ", *event.Value))
				}
			}
		}()
		synctest.Wait()
		for _, op := range []cluster.Op{
			cluster.Set(tree.Path{"anna"}, user{"Anna", 41}),
			cluster.Set(tree.Path{"anna", "age"}, "old"),
			cluster.Set(tree.Path{"anna", "age"}, 42),
			cluster.Set(tree.Path{"anna"}, nil),
			cluster.Remove(tree.Path{"anna"}),
		} {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), op); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		cancel()
		<-done
		want := `["0 nil false" "1 {Anna 41}" "2 wrong {\"age\":\"old\",\"name\":\"Anna\"}" "3 {Anna 42}" "4 nil true" "5 nil false" "watch anna: context canceled"]`
		if fmt.Sprintf("%q", got) != want {
			t.Errorf("%q\nwant %s", got, want)
		}
	})
}

func TestUpdateChangesOnlyWhatItsFunctionChanged(t *testing.T) {
	type route struct {
		tree.Unknown
		Up bool `json:"up"`
	}
	type config struct {
		Burst  int     `json:"burst"`
		Routes []route `json:"routes"`
	}
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes[v.Leader()], testcluster.Within(t, time.Minute)
		stored := map[string]any{"up": true, "auth": true}
		if _, err := node.Put(ctx, tree.Path{"c", "routes"}, []any{stored, stored}); err != nil {
			t.Fatal(err)
		}
		_, err := cluster.NewRef[config](node, tree.Path{"c"}).Update(ctx, func(c config) (config, error) {
			c.Routes[0].Up = false
			return c, nil
		})
		const want = `{"routes":[{"auth":true,"up":false},{"auth":true,"up":true}]}`
		if got, _ := node.Tree().Get(tree.Path{"c"}); got.Value().String() != want || err != nil {
			t.Errorf("got %v, %v, want %v", got.Value(), err, want)
		}
	})
}

func TestConcurrentUpsertsCreateOnceAndLoseNothing(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		const each = 10
		var group sync.WaitGroup
		for _, node := range v.Nodes {
			for range each {
				group.Go(func() {
					visits := cluster.NewMap[int](node, tree.Path{"visits"}).WithTTL(time.Hour)
					_, err := visits.Upsert(testcluster.Within(t, time.Minute), "home", func(n int, exists bool) (int, error) {
						if !exists {
							n = 100
						}
						return n + 1, nil
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
		}
		group.Wait()
		node := v.Nodes[v.Leader()]
		home := cluster.NewRef[int](node, tree.Path{"visits", "home"})
		entry, err := home.GetFrom(scenarios.Must(node.Read(testcluster.Within(t, time.Minute))))
		if _, expires := home.TTL(); entry.Value != 100+3*each || !expires || err != nil {
			t.Errorf("got %d, %v, with a TTL: %v; want %d with a TTL", entry.Value, err, expires, 100+3*each)
		}
	})
}
