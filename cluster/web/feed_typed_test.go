package web_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

func TestFeedOfATypedQuery(t *testing.T) {
	withRooms(t, func(t *testing.T, node *cluster.Node) {
		rooms, member := tree.Path{"rooms"}, tree.FieldAt("members", "anna").Equals(true)
		mustApply(t, node, cluster.Put(rooms.Child("anna", "invite"), "code 1"))
		open := func(query tree.Query, err error) *openStream {
			return openAs(t, web.Feed(node, web.FeedConfig{Select: selecting("anna", query, err)}), "", "")
		}
		query, err := cluster.NewMap[feedRoom](node, rooms).Query(member)
		// The first watch has the same filter, and must not share its result with the others.
		whole := open(tree.Subtree(rooms).Select(tree.Each(tree.Whole()).Keyed().Where(member)))
		typed, fewer := open(query, err), open(query.Select(tree.Each(tree.Fields("secret")).Keyed()))
		mustApply(t, node, cluster.Put(rooms.Child("anna", "invite"), "code 2"))
		mustApply(t, node, cluster.Put(rooms.Child("anna", "secret"), "changed"))
		whole.expect(t, http.StatusOK, "code 2", "of bob")
		typed.expect(t, http.StatusOK, "changed", "invite", "of bob", `"revision":3`)
		fewer.expect(t, http.StatusOK, "changed", "invite", "of bob", "members")
	})
}

// A query that depends on a Go type hides as much as any other, in each form of the events.
func TestFeedOfATypedQueryRevealsOnlyItsResult(t *testing.T) {
	type user struct {
		Online  bool `json:"online"`
		Rank    int  `json:"rank"`
		Profile struct {
			Nick string `json:"nick"`
		} `json:"profile"`
	}
	for name, test := range map[string]struct {
		shape  tree.Shape
		hidden string
	}{
		"by key":        {tree.Whole(), "offline@"},
		"a list":        {tree.Each(tree.Whole()), "@"},
		"a page":        {tree.Each(tree.Whole()).OrderBy("rank").Limit(2), "@"},
		"a struct only": {tree.Each(tree.Fields("profile")), "@"},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, users, random := c.Node("a"), tree.Path{"users"}, rand.New(rand.NewPCG(5, 6))
				query, err := cluster.NewMap[user](node, users).Query(tree.Field("online").Equals(true))
				if err == nil {
					query, err = query.Select(test.shape)
				}
				if err != nil {
					t.Fatal(err)
				}
				streams := openFormsOf(t, node, query)
				mustApply(t, node, cluster.Put(users.Child("offline@example.com", "online"), false))
				for i, s := range streams {
					if len(s.events(t)) != 1 {
						t.Errorf("%q reveals the first record:\n%s", feedForms[i], s.text())
					}
				}
				for step := range 100 {
					at := users.Child(fmt.Sprintf("user%d@example.com", random.IntN(4)))
					mustApply(t, node, []cluster.Op{
						cluster.Put(at, map[string]any{"online": true, "rank": random.IntN(3), "invite": step, "profile": map[string]any{"nick": "anna", "invite": step}}),
						cluster.Put(at.Child("online"), random.IntN(2) == 0),
						cluster.Put(at.Child("profile", "nick"), fmt.Sprint("nick", step)),
						cluster.Put(at.Child("profile", "invite"), step),
						cluster.Delete(at),
					}[random.IntN(5)])
				}
				for _, s := range streams {
					s.expect(t, http.StatusOK, "anna", "invite", test.hidden)
				}
				checkForms(t, streams)
			})
		})
	}
}
