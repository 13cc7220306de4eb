package typed

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

type (
	bareMember struct {
		Name string `json:"name"`
	}
	carryingMember struct {
		tree.Unknown
		Name string `json:"name"`
	}
)

const storedMembers = `[{"admin":true,"name":"anna"},{"admin":false,"name":"bob"}]`

// editsOfList returns each call that edits the entry "a" below migratedPath.
func editsOfList[E any](t *testing.T, node *cluster.Node, edit func([]E)) map[string]func() error {
	lists := cluster.NewMap[[]E](node, migratedPath)
	change := func(list []E) ([]E, error) { edit(list); return list, nil }
	return map[string]func() error{
		"Update":  func() error { _, err := lists.Update(t.Context(), "a", change); return err },
		"Migrate": func() error { _, err := lists.Migrate(t.Context(), change); return err },
		"Setting.Update": func() error {
			_, err := cluster.NewSetting[[]E](node, migratedPath.Child("a"), nil).Update(t.Context(), change)
			return err
		},
	}
}

func TestANewElementNeverInheritsUnknownFields(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node(c.Leader()), migratedPath.Child("a")
		for name, edit := range editsOfList(t, node, func(list []bareMember) { list[0] = bareMember{"carl"} }) {
			storeText(t, node, path, storedMembers)
			err := edit()
			if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "tree.Unknown") || !strings.Contains(err.Error(), path.String()) {
				t.Errorf("%s returns %v", name, err)
			}
			expectText(t, node, path, storedMembers)
		}
		for name, edit := range editsOfList(t, node, func(list []carryingMember) { list[0], list[1].Name = carryingMember{Name: "carl"}, "rob" }) {
			storeText(t, node, path, storedMembers)
			err := edit()
			if err != nil {
				t.Errorf("%s returns %v", name, err)
			}
			expectText(t, node, path, `[{"name":"carl"},{"admin":false,"name":"rob"}]`)
		}
	})
}

func TestUnknownSurvivesPutAndStaysOutOfQueries(t *testing.T) {
	type team struct {
		Members []carryingMember `json:"members"`
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		teams := cluster.NewMap[team](node, migratedPath)
		storeText(t, node, migratedPath.Child("a"), `{"members":`+storedMembers+`}`)

		result, _ := scenarios.Must(teams.Query(tree.Condition{})).Eval(node.Tree())
		if want := `{"a":{"members":[{"name":"anna"},{"name":"bob"}]}}`; result.String() != want {
			t.Errorf("the query gives %v, want %s", result, want)
		}
		scenarios.Must(teams.Put(t.Context(), "b", scenarios.Must(teams.Get("a")).Value))
		expectText(t, node, migratedPath.Child("b", "members"), storedMembers)
		expectMigrated(t, teams, asDecoded, 0)
	})
}

// BenchmarkUpdateOfALongList changes one field in a list of 10,000 elements on a real node. It reports the
// time of Ref.Update, including its commit, in round trips of that list through encoding/json.
func BenchmarkUpdateOfALongList(b *testing.B) {
	type fields struct {
		ID     int    `json:"id"`
		Name   string `json:"name"`
		Email  string `json:"email"`
		Logins int    `json:"logins"`
	}
	type carrying struct {
		tree.Unknown
		fields
	}
	type newer struct {
		fields
		Admin bool `json:"admin"`
	}
	plain, extended := make([]fields, 10_000), make([]newer, 10_000)
	for i := range plain {
		plain[i] = fields{ID: i, Name: fmt.Sprint("user ", i), Email: fmt.Sprint("u", i, "@example.com")}
		extended[i].fields = plain[i]
	}
	b.Run("same type", func(b *testing.B) { benchmarkUpdate(b, plain, func(l []fields) { l[5000].Logins++ }) })
	b.Run("unknown fields", func(b *testing.B) { benchmarkUpdate(b, extended, func(l []carrying) { l[5000].Logins++ }) })
	type older struct {
		fields
		Admin bool `json:"admin"`
	}
	b.Run("absent fields", func(b *testing.B) { benchmarkUpdate(b, plain, func(l []older) { l[5000].Logins++ }) })
}

func benchmarkUpdate[S, E any](b *testing.B, stored []S, edit func([]E)) {
	node, path := scenarios.OpenReal(b, 1, nil)[0], tree.Path{"list"}
	scenarios.Must(node.Put(b.Context(), path, stored))
	list := cluster.NewRef[[]E](node, path)
	var inJSON time.Duration
	for b.Loop() {
		scenarios.Must(list.Update(b.Context(), func(l []E) ([]E, error) { edit(l); return l, nil }))

		b.StopTimer()
		start := time.Now()
		err := json.Unmarshal(scenarios.Must(json.Marshal(stored)), new([]S))
		if err != nil {
			b.Fatal(err)
		}
		inJSON += time.Since(start)
		b.StartTimer()
	}
	b.ReportMetric(float64(b.Elapsed())/float64(inJSON), "json-round-trips/op")
}
