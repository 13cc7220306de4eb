package web_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	jsonpatch "github.com/evanphx/json-patch/v5"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// feedForms has each way to encode the events of a feed.
var feedForms = []string{"", "delta=true", "changes=true", "only-changes=true", "only-children=true", "delta=true&changes=true"}

// openForms opens one stream of the query for each of feedForms, with the parameter path=view. The last stream has it as a view.
func openForms(t *testing.T, node *cluster.Node, text string) []*openStream {
	query, err := tree.ParseQueryText(text)
	if err != nil {
		t.Fatal(text, err)
	}
	return openFormsOf(t, node, query)
}

func openFormsOf(t *testing.T, node *cluster.Node, query tree.Query) (streams []*openStream) {
	feed := web.Feed(node, web.FeedConfig{Select: selecting("anna", query, nil), KeepAlive: time.Hour})
	for _, form := range feedForms {
		streams = append(streams, openAs(t, feed, "", "path=view&"+form))
	}
	views := web.FeedConfig{Views: asView(selecting("anna", query, nil)), KeepAlive: time.Hour}
	return append(streams, openAs(t, web.Feed(node, views), "", ""))
}

type feedEvent struct {
	api.Event
	Patch json.RawMessage `json:"patch"`
}

func (s *openStream) events(t *testing.T) (events []feedEvent) {
	for line := range strings.Lines(s.text()) {
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			events = append(events, decoded[feedEvent](t, []byte(data)))
		}
	}
	return events
}

func decoded[T any](t *testing.T, data []byte) (v T) {
	t.Helper()
	err := json.Unmarshal(data, &v)
	if err != nil {
		t.Fatalf("%s: %v", data, err)
	}
	return v
}

// byPosition returns v with each list as an object of its positions, which is how changes and children address it.
func byPosition(v any) any {
	members := map[string]any{}
	switch v := v.(type) {
	case []any:
		for i, element := range v {
			members[strconv.Itoa(i)] = byPosition(element)
		}
	case map[string]any:
		for key, member := range v {
			members[key] = byPosition(member)
		}
	default:
		return v
	}
	return members
}

// setAt stores value at path in a copy that byPosition has made, or deletes the part if value is nil.
func setAt(t *testing.T, root map[string]any, path string, value json.RawMessage) {
	keys, err := tree.ParsePath(path)
	if err != nil || keys[0] != "view" {
		t.Fatalf("the path %q does not begin with the request's: %v", path, err)
	}
	for _, key := range keys[:len(keys)-1] {
		root = root[key].(map[string]any)
	}
	delete(root, keys[len(keys)-1])
	if value != nil {
		root[keys[len(keys)-1]] = byPosition(decoded[any](t, value))
	}
}

// checkForms checks that a client of each form has the results of the plain form, event by event.
func checkForms(t *testing.T, streams []*openStream) {
	plain, copies := streams[0].events(t), copiesOf(t, streams[len(feedForms)].text())
	if len(copies) != len(plain) {
		t.Fatalf("the view has %d events, want %d", len(copies), len(plain))
	}
	for n, c := range copies {
		want := decoded[any](t, plain[n].Result)
		if !reflect.DeepEqual(c.views["only"], want) {
			t.Fatalf("event %d gives the view %v, want %v", n, c.views["only"], want)
		}
	}
	for i, form := range feedForms[1:] {
		events := streams[i+1].events(t)
		if len(events) != len(plain) {
			t.Fatalf("%s has %d events, want %d", form, len(events), len(plain))
		}
		var patched json.RawMessage
		kept := map[string]any{"view": map[string]any{}}
		for n, e := range events {
			if e.Patch == nil {
				patched = e.Result
			} else {
				patch, err := jsonpatch.DecodePatch(e.Patch)
				if err == nil {
					patched, err = patch.Apply(patched)
				}
				if err != nil {
					t.Fatalf("%s: %s: %v", form, e.Patch, err)
				}
			}
			if n == 0 && e.Result != nil {
				setAt(t, kept, "view", e.Result)
			}
			for _, change := range e.Changes {
				setAt(t, kept, change.Path, change.New)
			}
			for _, child := range e.Children {
				setAt(t, kept, child.Path, child.Value)
			}
			want := decoded[any](t, plain[n].Result)
			_, hasChildren := byPosition(want).(map[string]any)
			if strings.Contains(form, "delta") && !reflect.DeepEqual(decoded[any](t, patched), want) {
				t.Fatalf("%s: event %d gives %s, want %v", form, n, patched, want)
			}
			if (strings.Contains(form, "changes") || strings.Contains(form, "children") && hasChildren) && !reflect.DeepEqual(kept["view"], byPosition(want)) {
				t.Fatalf("%s: event %d gives %v, want %v", form, n, kept["view"], want)
			}
		}
	}
}

// Two clusters get the same visible records under other keys, at other paths, and in other places among equal ones. Only
// the second has hidden records. A caller must not be able to tell them apart.
func TestFeedEventsDependOnlyOnTheResults(t *testing.T) {
	tier.Long(t)
	for _, shape := range []string{
		`.users[online = true order rank] {nick}`,
		`.users[online = true order rank limit 3] {nick}`,
		`.users[online = true] $count`,
		`[online = true match users.* order rank] {nick}`,
		` {users[online = true order rank] {nick}, absent[a = 1 keyed] $value}`,
	} {
		t.Run(shape, func(t *testing.T) {
			var texts [2][]string
			for world := range texts {
				clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
					root := fmt.Sprint("secret", world)
					streams := openForms(t, c.Node("a"), root+shape)
					writeUsers(t, c.Node("a"), tree.Path{root, "users"}, world)
					for _, s := range streams {
						s.expect(t, 200, "data: ", "secret", "@")
						texts[world] = append(texts[world], s.text())
					}
					checkForms(t, streams)
				})
			}
			for i, form := range feedForms {
				if texts[0][i] != texts[1][i] || strings.Count(texts[0][i], "data: ") < 10 {
					t.Errorf("%s: one cluster sends\n%s\nand the other\n%s", form, texts[0][i], texts[1][i])
				}
			}
		})
	}
}

// writeUsers makes the same random changes to the list of nicks in each world, one for each revision.
func writeUsers(t *testing.T, node *cluster.Node, at tree.Path, world int) {
	random := rand.New(rand.NewPCG(1, 2))
	var nicks []string
	for step := range 80 {
		i, nick := random.IntN(len(nicks)+1), strings.Repeat(string(rune('a'+random.IntN(3))), 30)
		switch n := random.IntN(10); {
		case step < 3 || step%40 > 36:
			nicks = nil
		case n < 6 || i == len(nicks):
			nicks = slices.Insert(nicks, i, nick)
		case n < 8:
			nicks = slices.Delete(nicks, i, i+1)
		default:
			nicks[i] = nick
		}
		users := map[string]any{}
		for rank, nick := range nicks {
			users[fmt.Sprintf("user%d@example.com", rank+world*step%5)] = map[string]any{"online": true, "nick": nick, "rank": rank}
		}
		if world == 1 && step > 0 {
			users["offline@example.com"] = map[string]any{"online": false, "nick": "secret", "rank": step}
		}
		write := cluster.Put(at, users)
		if len(users) == 0 {
			write = cluster.Delete(at[:1])
		}
		mustApply(t, node, write, cluster.Put(tree.Path{"step"}, step))
	}
}

func TestFeedFormsAgreeOnEachShape(t *testing.T) {
	tier.Long(t)
	for _, text := range []string{
		`t.r`, `t.r[keyed] $value`, `t.r[n > 0 keyed] $value`, `t.r[n > 0 order n keyed] {n}`, `t.r[] $key`, `t.r[] {n}`, `t.r {a, b}`,
		`t[n > 0 match r.* keyed] $value`, `t {r[n > 0] $key}`, `t.r[keyed] {n, m[k = 1] $value}`, `t {r[] {m[k = 1] $count}}`,
	} {
		t.Run(text, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, random := c.Node("a"), rand.New(rand.NewPCG(3, 4))
				mustApply(t, node, cluster.Put(tree.Path{"t", "r"}, map[string]any{}))
				streams := openForms(t, node, text)
				for range 150 {
					at := tree.Path{"t", "r", string(rune('a' + random.IntN(4)))}
					mustApply(t, node, []cluster.Op{
						cluster.Set(at, map[string]any{"n": random.IntN(3), "text": strings.Repeat("x", 50)}),
						cluster.Set(at.Child("n"), random.IntN(3)),
						cluster.Set(at.Child("m", "x", "k"), random.IntN(2)),
						cluster.Set(at.Child("m", "y", "k"), 1),
						cluster.Delete(at),
						cluster.Put(at[:2], []any{7, map[string]any{}}[random.IntN(2)]),
					}[random.IntN(6)])
				}
				mustApply(t, node, cluster.Put(tree.Path{"t", "r"}, map[string]any{}))
				checkForms(t, streams)
			})
		})
	}
}

func TestFeedSendsAMissingCollectionAsEmpty(t *testing.T) {
	for text, want := range map[string]string{
		`t.users[online = true] {nick}`:             `[]`,
		`t.users[online = true keyed] $value`:       `{}`,
		`t.users[online = true] $key`:               `[]`,
		`t.users[online = true] $count`:             `0`,
		`t {users[online = true] $key, name}`:       `{"users":[]}`,
		`{t {users[online = true] $count}, absent}`: `{"t":{"users":0}}`,
	} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			streams := openForms(t, c.Node("a"), text)
			mustApply(t, c.Node("a"), cluster.Put(tree.Path{"t", "users", "bob", "online"}, false))
			mustApply(t, c.Node("a"), cluster.Delete(tree.Path{"t"}))
			streams[0].expect(t, 200, `"result":`+want+`,"exists":true`)
			for i, s := range streams {
				if len(s.events(t)) != 1 || s.ended.Load() {
					t.Errorf("%s with %q:\n%s", text, feedForms[i], s.text())
				}
			}
		})
	}
}

// Whether its own record exists is part of a caller's result.
func TestFeedReportsAMissingRecord(t *testing.T) {
	for _, text := range []string{"users.secret", "users.secret {nick}"} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			streams := openForms(t, c.Node("a"), text)
			mustApply(t, c.Node("a"), cluster.Put(tree.Path{"users", "secret"}, map[string]any{}))
			mustApply(t, c.Node("a"), cluster.Put(tree.Path{"users", "secret", "nick"}, "anna"))
			mustApply(t, c.Node("a"), cluster.Delete(tree.Path{"users"}))
			checkForms(t, streams)
			for i, s := range streams[:len(feedForms)] {
				var exists []bool
				for _, e := range s.events(t) {
					exists = append(exists, e.Exists)
				}
				s.expect(t, 200, "anna", "secret")
				if !slices.Equal(exists, []bool{false, true, true, false}) {
					t.Errorf("%s with %q:\n%s", text, feedForms[i], s.text())
				}
			}
		})
	}
}
