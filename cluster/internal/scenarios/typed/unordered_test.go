package typed

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// mapSet is stored as an unsorted list.
type mapSet map[string]bool

func setOf(list []string) mapSet {
	s := mapSet{}
	for _, member := range list {
		s[member] = true
	}
	return s
}

func (s mapSet) list() []string               { return slices.Collect(maps.Keys(s)) }
func (s mapSet) MarshalJSON() ([]byte, error) { return json.Marshal(s.list()) }

func (s *mapSet) UnmarshalJSON(data []byte) error {
	var list []string
	err := json.Unmarshal(data, &list)
	*s = setOf(list)
	return err
}

// sliceSet has a random order after it is read.
type sliceSet []string

func (s *sliceSet) UnmarshalJSON(data []byte) error {
	var set mapSet
	err := json.Unmarshal(data, &set)
	*s = set.list()
	return err
}

// setOfSets is a set of sets, by their sorted members.
type setOfSets map[string]mapSet

func (s setOfSets) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Values(s))) }

func (s *setOfSets) UnmarshalJSON(data []byte) error {
	var list []mapSet
	err := json.Unmarshal(data, &list)
	*s = setOfSets{}
	for _, set := range list {
		(*s)[fmt.Sprint(set)] = set
	}
	return err
}

// joinedSet is stored as one string.
type joinedSet struct{ set mapSet }

func (s joinedSet) MarshalText() ([]byte, error) { return []byte(strings.Join(s.set.list(), ",")), nil }

func (s *joinedSet) UnmarshalText(text []byte) error {
	s.set = setOf(strings.Split(string(text), ","))
	return nil
}

// opaqueSet has a stored form that does not show its members.
type opaqueSet struct{ joined joinedSet }

func (s opaqueSet) MarshalText() ([]byte, error) {
	text, err := s.joined.MarshalText()
	return base64.StdEncoding.AppendEncode(nil, text), err
}

func (s *opaqueSet) UnmarshalText(text []byte) error {
	plain, _ := base64.StdEncoding.AppendDecode(nil, text)
	return s.joined.UnmarshalText(plain)
}

// saltedSet has another salt each time.
type saltedSet struct{ Set sliceSet }

func (s saltedSet) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Set": s.Set, "salt": rand.Int64()})
}

// tagged prefers the former names of its fields. Two reads of one record are never DeepEqual.
type tagged[S any] struct {
	Title string    `json:"title"`
	Tags  S         `json:"tags"`
	Steps []int     `json:"steps"`
	Due   time.Time `json:"due"`
	score float64
	check func()
	input []byte
}

func (r *tagged[S]) UnmarshalJSON(data []byte) error {
	var stored struct {
		Title, Caption string
		Tags           S
		Labels         *S
		Steps, Order   []int
		Due            time.Time
	}
	err := json.Unmarshal(data, &stored)
	*r = tagged[S]{stored.Title, stored.Tags, stored.Steps, stored.Due, math.NaN(), func() {}, slices.Clone(data)}
	if stored.Caption != "" {
		r.Title = stored.Caption
	}
	if stored.Labels != nil {
		r.Tags = *stored.Labels
	}
	if stored.Order != nil {
		r.Steps = stored.Order
	}
	return err
}

func TestUnorderedSetsLoseNoFieldAndNoEdit(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		checkUnordered[mapSet](t, node, `["a","b"]`, `["a","c"]`)
		checkUnordered[mapSet](t, node, `["a","b","c","d","e","f","g","h","i","j"]`, `["a","b"]`)
		checkUnordered[sliceSet](t, node, `["a","b"]`, `["a","c"]`)
		checkUnordered[setOfSets](t, node, `[["a","b"],["c","d"]]`, `[["a","c"],["b","d"]]`)
		checkUnordered[[]sliceSet](t, node, `[["a","b"],["c","d"]]`, `[["c","d"],["a","b"]]`)
		checkUnordered[joinedSet](t, node, `"ab,c"`, `"ba,c"`)
		checkUnordered[opaqueSet](t, node, `"YSxi"`, `"YSxj"`)
		checkUnordered[saltedSet](t, node, `{"Set":["a","b"]}`, `{"Set":["a","c"]}`)
	})
}

// checkUnordered edits records with a set of type S in every way that keeps unknown fields. The fields
// "x" and "y" must stay, and a former name must go exactly if it would undo the edit.
func checkUnordered[S any](t *testing.T, node *cluster.Node, tags, otherTags string) {
	t.Helper()
	ctx, n := testcluster.Within(t, time.Minute), tier.Pick(1, 20)
	var other S
	if err := json.Unmarshal([]byte(otherTags), &other); err != nil {
		t.Fatal(err)
	}
	for former, edit := range map[string]func(*tagged[S]){
		"":        func(r *tagged[S]) { r.Due = r.Due.Add(time.Hour) },
		"caption": func(r *tagged[S]) { r.Title = "b a" },
		"labels":  func(r *tagged[S]) { r.Tags = other },
		"order":   func(r *tagged[S]) { r.Steps = []int{2, 1} },
	} {
		change := func(r tagged[S]) (tagged[S], error) { edit(&r); return r, nil }
		record := scenarios.Must(tree.ParseJSON(fmt.Appendf(nil,
			`{"caption":"a b","due":"2030-01-01T00:00:00+00:00","labels":%s,"order":[1,2],"tags":%[1]s,"x":1,"y":{"z":2}}`, tags)))
		stored := map[string]tree.Value{}
		for i := range 3 * n {
			stored[fmt.Sprint(i)] = record
		}
		scenarios.MustApply(t, node, cluster.Put(migratedPath, stored), cluster.Put(tree.Path{"others"}, stored))
		scenarios.Must(cluster.NewMap[tagged[S]](node, migratedPath).Migrate(ctx, change))
		for i := range n {
			path := func(k int) tree.Path { return tree.Path{"others", fmt.Sprint(3*i + k)} }
			scenarios.Must(cluster.NewRef[tagged[S]](node, path(0)).Update(ctx, change))
			scenarios.Must(cluster.NewRef[tagged[S]](node, path(1)).Upsert(ctx, func(r tagged[S], _ bool) (tagged[S], error) { return change(r) }))
			scenarios.Must(cluster.NewSetting(node, path(2), tagged[S]{}).Update(ctx, change))
		}
		for _, root := range []string{migratedPath[0], "others"} {
			for i := range 3 * n {
				item, _ := node.Tree().Get(tree.Path{root, fmt.Sprint(i)})
				for _, key := range []string{"caption", "labels", "order", "x", "y"} {
					if _, kept := item.Child(key); kept == (key == former) {
						t.Fatalf("%T: after an edit that conflicts with %q, %s.%d is wrong about %q: %v", other, former, root, i, key, item.Value())
					}
				}
			}
		}
	}
}

type setRecord struct {
	N     int `json:",omitempty"`
	Tags  mapSet
	Steps []int `json:",omitempty"`
}

func TestAnotherOrderOfASetIsNoChange(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		records := cluster.NewMap[setRecord](node, migratedPath)
		reverse := func(r setRecord) (setRecord, error) { r.Steps = []int{2, 1}; return r, nil }
		for i := range 20 {
			storeText(t, node, migratedPath.Child(fmt.Sprint(i)), `{"Steps":[1,2],"Tags":["a","b","c"],"x":1}`)

			path := tree.Path{"settings", fmt.Sprint(i)}
			scenarios.Must(cluster.NewSetting(node, path, setRecord{Tags: setOf([]string{"a", "b", "c"}), Steps: []int{1, 2}}).Update(ctx, reverse))
			expectText(t, node, path, `{"Steps":[2,1]}`)
		}
		expectMigrated(t, records, asDecoded, 0)
		expectMigrated(t, records, reverse, 20)
		expectMigrated(t, records, reverse, 0)
		for i := range 20 {
			expectText(t, node, migratedPath.Child(fmt.Sprint(i), "x"), `1`)
		}
	})
}

func TestMigrateAndUpdateKeepTheUnknownFieldOfEveryRecordWithASet(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		records, stored := cluster.NewMap[setRecord](node, migratedPath), map[string]any{}
		for i := range tier.Pick(100, 600) {
			stored[fmt.Sprint(i)] = map[string]any{"Tags": []string{"a", "b", "c"}, "x": 1}
		}
		scenarios.MustApply(t, node, cluster.Put(migratedPath, stored))
		expectMigrated(t, records, func(r setRecord) (setRecord, error) { r.N = 1; return r, nil }, len(stored))
		for key := range stored {
			scenarios.Must(records.Update(ctx, key, func(r setRecord) (setRecord, error) { r.N++; return r, nil }))
			expectText(t, node, migratedPath.Child(key, "x"), `1`)
			expectText(t, node, migratedPath.Child(key, "N"), `2`)
		}
	})
}

type endpoint struct {
	tree.Unknown
	Host  string
	Port  int
	Down  bool
	Zones mapSet
}

// endpointSet is stored as an unsorted list.
type endpointSet map[string]endpoint

func (s endpointSet) MarshalJSON() ([]byte, error) {
	return json.Marshal(slices.Collect(maps.Values(s)))
}

func (s *endpointSet) UnmarshalJSON(data []byte) error {
	var list []endpoint
	err := json.Unmarshal(data, &list)
	*s = endpointSet{}
	for _, e := range list {
		(*s)[fmt.Sprint(e.Host, e.Port)] = e
	}
	return err
}

func TestUnknownFieldsFollowTheMembersOfASet(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		var members []map[string]any // no member has a host or a port of its own
		for i := range 6 {
			host, port := string(rune('a'+i/2)), 1+i%2
			members = append(members, map[string]any{"Host": host, "Port": port, "Zones": []string{"p", "q"}, "x": fmt.Sprint(host, port)})
		}
		stored := map[string]any{}
		for i := range 20 {
			stored[fmt.Sprint(i)] = members
		}
		scenarios.MustApply(t, node, cluster.Put(migratedPath, stored))
		sets := cluster.NewMap[endpointSet](node, migratedPath)
		for key := range stored {
			scenarios.Must(sets.Update(ctx, key, func(s endpointSet) (endpointSet, error) { delete(s, "a1"); return s, nil }))
		}
		expectMigrated(t, sets, func(s endpointSet) (endpointSet, error) { delete(s, "b2"); return s, nil }, len(stored))
		for entry, err := range cluster.NewMap[[]map[string]any](node, migratedPath).All() {
			wrong := func(member map[string]any) bool {
				return member["x"] != fmt.Sprintf("%v%v", member["Host"], member["Port"])
			}
			if err != nil || len(entry.Value) != 4 || slices.ContainsFunc(entry.Value, wrong) {
				t.Fatalf("the set %s is %v (%v)", entry.Key, entry.Value, err)
			}
		}
	})
}

func TestEditedElementsWithEqualSetsKeepTheirUnknownFields(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		var members []map[string]any
		for _, host := range []string{"a", "b", "c"} {
			members = append(members, map[string]any{"Host": host, "Zones": []string{"p", "q", "r"}, "x": host})
		}
		stored := map[string]any{}
		for i := range tier.Pick(40, 200) {
			stored[fmt.Sprint(i)] = members
		}
		scenarios.MustApply(t, node, cluster.Put(migratedPath, stored))
		toggle := func(list []endpoint) ([]endpoint, error) {
			for i := range list {
				list[i].Down = !list[i].Down
			}
			return list, nil
		}
		lists := cluster.NewMap[[]endpoint](node, migratedPath)
		expectMigrated(t, lists, toggle, len(stored))
		for key := range stored {
			scenarios.Must(lists.Update(ctx, key, toggle))
			for i, member := range members {
				expectText(t, node, migratedPath.Child(key, fmt.Sprint(i), "x"), fmt.Sprintf("%q", member["Host"]))
			}
		}
	})
}

// sortedSet is stored as a sorted list.
type sortedSet struct{ set mapSet }

var sortedSetEncodings atomic.Int64

func (s sortedSet) MarshalJSON() ([]byte, error) {
	sortedSetEncodings.Add(1)
	return json.Marshal(slices.Sorted(maps.Keys(s.set)))
}

func (s *sortedSet) UnmarshalJSON(data []byte) error { return s.set.UnmarshalJSON(data) }

func TestMigrateSortsSetsWithFewRoundTrips(t *testing.T) {
	const n = 100
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		for i := range n {
			storeText(t, node, migratedPath.Child(fmt.Sprint(i)), `["b","a"]`)
		}
		sortedSetEncodings.Store(0)
		expectMigrated(t, cluster.NewMap[sortedSet](node, migratedPath), asDecoded, n)
		if calls := sortedSetEncodings.Load(); calls > 10*n {
			t.Errorf("Migrate has encoded %d sets %d times", n, calls)
		}
		for i := range n {
			expectText(t, node, migratedPath.Child(fmt.Sprint(i)), `["a","b"]`)
		}
	})
}

// The merge first tries to keep the unknown field of the deleted entry, and must see at once that it cannot.
func TestDeletingAMapEntryWithAnUnknownFieldTakesFewRoundTrips(t *testing.T) {
	type team struct {
		Members map[string]struct{ Role string }
		Tags    sortedSet // counts the round trips
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		teams, path := cluster.NewMap[team](node, migratedPath), migratedPath.Child("t")
		leave := func(t team) (team, error) { delete(t.Members, "a"); return t, nil }
		for name, write := range map[string]func(){
			"Update":         func() { scenarios.Must(teams.Update(ctx, "t", leave)) },
			"Migrate":        func() { expectMigrated(t, teams, leave, 1) },
			"Setting.Update": func() { scenarios.Must(cluster.NewSetting(node, path, team{}).Update(ctx, leave)) },
		} {
			storeText(t, node, path, `{"Members":{"a":{"Role":"r","x":1},"b":{"Role":"r","x":2}},"Tags":["p"]}`)
			sortedSetEncodings.Store(0)
			write()
			if calls := sortedSetEncodings.Load(); calls > 20 {
				t.Errorf("%s has encoded the record %d times", name, calls)
			}
			expectText(t, node, path, `{"Members":{"b":{"Role":"r","x":2}},"Tags":["p"]}`)
		}
	})
}
