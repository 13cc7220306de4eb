package typed

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// upgrading converts old records in the ways that services do.
type upgrading struct {
	V     int         `json:"v"`
	Title string      `json:"title"`
	Rank  int         `json:"rank"`
	Steps []namedStep `json:"steps,omitempty"`
}

type namedStep struct {
	Name string `json:"name"`
}

func (u *upgrading) UnmarshalJSON(data []byte) error {
	type plain upgrading
	old := struct {
		*plain
		Name, Caption string
		Meta          struct{ Title string }
	}{plain: (*plain)(u)}
	u.V = 0
	err := json.Unmarshal(data, &old)
	if u.V < 2 {
		u.V, u.Title = 2, old.Name
	}
	if old.Caption != "" {
		u.Title = old.Caption
	}
	if u.Title == "" {
		u.Title = old.Meta.Title
	}
	if u.Rank == 0 {
		u.Rank = 3
	}
	slices.SortFunc(u.Steps, func(a, b namedStep) int { return strings.Compare(a.Name, b.Name) })
	return err
}

// salted has another stored form each time.
type salted struct{ upgrading }

func (s salted) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"v": s.V, "title": s.Title, "salt": rand.Int64()})
}

// encrypted stores its title with a nonce, and prefers the plain text of an old record.
type encrypted struct{ title string }

func (e encrypted) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"cipher": fmt.Sprintf("%d:%s", rand.Int64(), e.title)})
}

func (e *encrypted) UnmarshalJSON(data []byte) error {
	var stored struct{ Cipher, Plain string }
	err := json.Unmarshal(data, &stored)
	_, e.title, _ = strings.Cut(stored.Cipher, ":")
	if stored.Plain != "" {
		e.title = stored.Plain
	}
	return err
}

func storeText(t *testing.T, node *cluster.Node, path tree.Path, text string) {
	t.Helper()
	scenarios.MustApply(t, node, cluster.Put(path, scenarios.Must(tree.ParseJSON([]byte(text)))))
}

func expectText(t *testing.T, node *cluster.Node, path tree.Path, want string) {
	t.Helper()
	if item, _ := node.Tree().Get(path); !item.Value().Equal(scenarios.Must(tree.ParseJSON([]byte(want)))) {
		t.Errorf("%v is %v, want %s", path, item.Value(), want)
	}
}

func TestUpdateKeepsUnknownFieldsDespiteMarshalMethods(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node := testcluster.Within(t, time.Minute), c.Node(c.Leader())
		retitle := func(u *upgrading) { u.Title = "b" }
		for _, test := range []struct {
			name, stored string
			change       func(*upgrading)
			want         string
		}{
			{"upgrade", `{"name":"a","x":1}`, retitle, `{"name":"a","title":"b","v":2,"x":1}`},
			{"other field", `{"name":"a","x":1}`, func(u *upgrading) { u.Rank = 1 }, `{"name":"a","rank":1,"x":1}`},
			{"default", `{"rank":1,"v":2,"x":1}`, func(u *upgrading) { u.Rank = 0 }, `{"rank":0,"v":2,"x":1}`},
			{"overriding name", `{"a":1,"caption":"a","v":2,"x":1}`, retitle, `{"a":1,"title":"b","v":2,"x":1}`},
			{"sorted", `{"steps":[{"name":"q","x":1},{"name":"p","x":2}]}`, retitle,
				`{"steps":[{"name":"q","x":1},{"name":"p","x":2}],"title":"b","v":2}`},
			{"sorted and shortened", `{"steps":[{"name":"q","x":1},{"name":"p","x":2}]}`, func(u *upgrading) { u.Steps = u.Steps[:1] },
				`{"steps":[{"name":"p","x":2}]}`},
			{"moved", `{"meta":{"title":"a","x":1},"v":2}`, func(u *upgrading) { u.Title = "" }, `{"meta":{"x":1},"title":"","v":2}`},
		} {
			path := tree.Path{test.name}
			change := func(u upgrading) (upgrading, error) { test.change(&u); return u, nil }
			storeText(t, node, path, test.stored)
			scenarios.Must(cluster.NewRef[upgrading](node, path).Update(ctx, change))
			expectText(t, node, path, test.want)

			path = tree.Path{"settings", test.name}
			storeText(t, node, path, test.stored)
			scenarios.Must(cluster.NewSetting(node, path, upgrading{V: 2, Rank: 7}).Update(ctx, change))
			expectText(t, node, path, test.want)
		}

		path := tree.Path{"salted"}
		storeText(t, node, path, `{"caption":"a","x":1}`)
		scenarios.Must(cluster.NewRef[salted](node, path).Update(ctx, func(s salted) (salted, error) { s.Title = "b"; return s, nil }))
		scenarios.Must(node.Remove(ctx, path.Child("salt")))
		expectText(t, node, path, `{"title":"b","v":2,"x":1}`)

		storeText(t, node, path, `{"plain":"a","x":1}`)
		secret := cluster.NewRef[encrypted](node, path)
		scenarios.Must(secret.Update(ctx, func(encrypted) (encrypted, error) { return encrypted{"b"}, nil }))
		if got := scenarios.Must(secret.Get()).Value.title; got != "b" {
			t.Errorf("the encrypted title reads as %q, want b", got)
		}
		expectText(t, node, path.Child("x"), `1`)
	})
}
