package web_test

import (
	"net/http"
	"testing"

	"example.com/gstate/cluster"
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
