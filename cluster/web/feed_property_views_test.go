package web_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	jsonpatch "github.com/evanphx/json-patch/v5"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// deputyView begins the name of a view with the rooms of the user for whom the caller is a deputy.
const deputyView = "for "

// roomViews returns the views of user, who is the deputy of others.
func roomViews(t *testing.T, node *cluster.Node, user string, others []string) map[string]tree.Query {
	rooms := cluster.NewMap[feedRoom](node, tree.Path{"rooms"})
	must := func(query tree.Query, err error) tree.Query {
		if err != nil {
			t.Error(err)
		}
		return query
	}
	member := func(name string) tree.Condition { return tree.FieldAt("members", name).Equals(true) }
	views := map[string]tree.Query{
		"own":    must(rooms.Query(member(user))),
		"newest": must(rooms.SearchQuery(cluster.Search{Where: member(user), OrderBy: "secret", Descending: true, Limit: 3})),
		"count":  must(rooms.CountQuery(member(user))),
	}
	for _, other := range others {
		views[deputyView+other] = must(rooms.Query(member(other)))
	}
	return views
}

// principals returns the users for whom user is a deputy in t.
func principals(t *tree.Tree, user string) (others []string) {
	for _, other := range feedUsers {
		_, is := t.Get(tree.Path{"deputies", user, other})
		if is {
			others = append(others, other)
		}
	}
	slices.Sort(others)
	return others
}

func (w *feedWorld) viewsFeed(node *cluster.Node) http.Handler {
	return web.Feed(node, web.FeedConfig{Views: func(r *http.Request) (string, map[string]tree.Query, error) {
		w.mu.Lock()
		failure := w.failure
		w.mu.Unlock()
		if failure != nil {
			return "", nil, failure
		}
		user, _, err := roomsBySession(node)(r, nil)
		if err != nil {
			return "", nil, err
		}
		return user, roomViews(w.t, node, user, principals(node.Tree(), user)), nil
	}})
}

// toggleDeputy begins or ends a membership of user.
func (w *feedWorld) toggleDeputy(user string) {
	other := feedUsers[w.random.IntN(len(feedUsers))]
	path, pair := tree.Path{"deputies", user, other}, [2]string{user, other}
	if w.deputyUntil[pair] == stillDeputy {
		w.apply(cluster.Delete(path))
		w.deputyUntil[pair] = w.clock
	} else {
		w.apply(cluster.Put(path, true))
		w.deputyUntil[pair] = stillDeputy
	}
}

// deputyMaySee reports whether user was the deputy of one of the marker's readers after the marker was written.
func (w *feedWorld) deputyMaySee(user, marker string) bool {
	return slices.ContainsFunc(feedUsers, func(other string) bool {
		return w.readers[marker][other] && w.written[marker] <= w.deputyUntil[[2]string{user, other}]
	})
}

// followViews reads one stream after another, each from the next node, until ctx ends. The transport records them.
func (w *feedWorld) followViews(ctx context.Context, tab *feedTab, addresses []string) {
	lastID := "0"
	for n := 0; ctx.Err() == nil; n++ {
		r, _ := http.NewRequestWithContext(ctx, "GET", "http://"+addresses[n%len(addresses)]+"/views?"+tab.path, nil)
		r.Header.Set("Last-Event-ID", lastID)
		response, _ := w.transport(tab)(r)
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			id, ok := strings.CutPrefix(lines.Text(), "id: ")
			if ok {
				lastID = id
			}
		}
		io.Copy(io.Discard, response.Body)
		time.Sleep(200 * time.Millisecond)
	}
}

// viewsCopy is what a client has after an event.
type viewsCopy struct {
	revision uint64
	views    map[string]any
}

// copiesOf returns the client's copy after each event of a stream of views.
func copiesOf(t *testing.T, text string) (copies []viewsCopy) {
	var result json.RawMessage
	for line := range strings.Lines(text) {
		data, ok := strings.CutPrefix(line, "data: ")
		if !ok || strings.Contains(data, `"about:blank"`) {
			continue
		}
		e := decoded[feedEvent](t, []byte(data))
		if e.Result != nil {
			result = e.Result
		} else if e.Patch != nil {
			patch, err := jsonpatch.DecodePatch(e.Patch)
			if err == nil {
				result, err = patch.Apply(result)
			}
			if err != nil {
				t.Fatalf("%s: %v", e.Patch, err)
			}
		}
		copies = append(copies, viewsCopy{e.Revision, decoded[map[string]any](t, result)})
	}
	return copies
}

// principals returns the users whose rooms the copy has as a deputy.
func (c viewsCopy) principals() (others []string) {
	for _, name := range slices.Sorted(maps.Keys(c.views)) {
		other, ok := strings.CutPrefix(name, deputyView)
		if ok {
			others = append(others, other)
		}
	}
	return others
}

// checkViews compares each copy of each stream of views with the results of its queries at its revision.
func (w *feedWorld) checkViews(tabs []*feedTab) {
	t, node := w.t, w.c.Node(w.c.Leader())
	trees := make([]*tree.Tree, node.Tree().Revision()+1)
	for revision := 1; revision < len(trees); revision++ {
		var err error
		trees[revision], err = node.TreeAt(t.Context(), uint64(revision))
		if err != nil {
			t.Fatal(err)
		}
	}
	check := func(user string, c viewsCopy) {
		// The function runs after the results are taken, so it may have seen a later revision.
		if !slices.ContainsFunc(trees[c.revision:], func(at *tree.Tree) bool { return slices.Equal(principals(at, user), c.principals()) }) {
			t.Fatalf("%s has the views of %q at revision %d", user, c.principals(), c.revision)
		}
		want := map[string]any{}
		for name, query := range roomViews(t, node, user, c.principals()) {
			text := map[bool]string{true: "0", false: "{}"}[name == "count"]
			value, exists := query.Eval(trees[c.revision])
			if exists {
				text = value.String()
			} else if name == "newest" {
				text = "[]"
			}
			want[name] = decoded[any](t, []byte(text))
		}
		if !reflect.DeepEqual(c.views, want) {
			t.Fatalf("%s has at revision %d\n%v, want\n%v", user, c.revision, c.views, want)
		}
	}
	last := map[*feedTab]viewsCopy{}
	checked, reselected := 0, 0
	for _, stream := range w.streams {
		if !stream.tab.views {
			continue
		}
		text := stream.bytes.String()
		for _, c := range copiesOf(t, text) {
			if c.revision < last[stream.tab].revision {
				t.Fatalf("revision %d follows %d", c.revision, last[stream.tab].revision)
			}
			check(stream.session.user, c)
			last[stream.tab], checked = c, checked+1
		}
		reselected += max(strings.Count(text, `"reset":true`)-1, 0)
	}
	if checked < 100 || reselected < 5 {
		t.Errorf("the streams have only %d events, and %d changes of their views", checked, reselected)
	}
	for _, tab := range tabs {
		if tab.views {
			check(tab.session.user, viewsCopy{uint64(len(trees) - 1), last[tab].views})
		}
	}
}
