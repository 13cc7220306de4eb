package web_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// feedUsers has names that would change a query if they were pasted into its text.
var feedUsers = []string{"anna", "bob", `"anna"`, "bob.x", "$key"}

// feedMarker matches the key of a room, or the secret that one write has given it.
var feedMarker = regexp.MustCompile(`(room|secret)-\d+`)

// feedWorld is a cluster with a feed on each node, and the model of what each user may see.
type feedWorld struct {
	t      *testing.T
	c      *clustertest.Cluster
	random *rand.Rand
	// rooms has the keys that have been written.
	rooms []string
	// deputyUntil has the clock at which a user last stopped being the deputy of another, or stillDeputy.
	deputyUntil map[[2]string]int

	// mu guards the fields below, and the mutable fields of each feedTab.
	mu    sync.Mutex
	feeds map[string]http.Handler
	// clock numbers the markers and the sessions.
	clock int
	// readers has the users that may see each marker, and written its number.
	readers map[string]map[string]bool
	written map[string]int
	// failure, if not nil, is returned by Select.
	failure error
	streams []*feedStream
}

const stillDeputy = math.MaxInt

// feedSession is one login of a user. revoked is the clock after its deletion, or 0.
type feedSession struct {
	id, user string
	revoked  int
}

// feedStream holds all bytes of one response.
type feedStream struct {
	mu      sync.Mutex
	tab     *feedTab
	session *feedSession
	bytes   bytes.Buffer
}

func (s *feedStream) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes.Write(p)
}

// feedTab is a client that keeps its copy and its position when its user changes, as a browser's tab does.
type feedTab struct {
	session    *feedSession
	disconnect context.CancelFunc
	// views reports that the tab follows several views. path is then its parameters, and checkViews computes its copies.
	views bool
	// path selects the query. The result is in count for the path "count", and otherwise in copy.
	path  string
	copy  map[string]feedRoom
	count int
}

func (w *feedWorld) serve(id string) {
	node := w.c.Node(id)
	feed := web.Feed(node, web.FeedConfig{Select: func(r *http.Request, path tree.Path) (string, tree.Query, error) {
		w.mu.Lock()
		failure := w.failure
		w.mu.Unlock()
		if failure != nil {
			return "", tree.Query{}, failure
		}
		user, query, err := roomsBySession(node)(r, path)
		switch {
		case err != nil:
		case path[0] == "count": // the expiry of any room changes this result, so the node reports that room
			query, err = tree.Subtree(tree.Path{"rooms"}).Select(tree.Count())
		case path[0] == "unrouted": // such a watch sees every change of the collection
			member := tree.FieldAt("members", user).AtLeast(true)
			query, err = tree.Subtree(tree.Path{"rooms"}).Select(tree.Each(tree.Whole()).Keyed().Where(member))
		}
		return user, query, err
	}})
	mux := http.NewServeMux()
	mux.Handle("/v1/watch", feed)
	mux.Handle("/views", w.viewsFeed(node))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.feeds[id] = mux
}

// transport sends the tab's current session, and records each response.
func (w *feedWorld) transport(tab *feedTab) fakehttp.Func {
	return func(r *http.Request) (*http.Response, error) {
		ctx, cancel := context.WithCancel(r.Context())
		w.mu.Lock()
		stream, feed := &feedStream{tab: tab, session: tab.session}, w.feeds[r.URL.Host]
		w.streams, tab.disconnect = append(w.streams, stream), cancel
		w.mu.Unlock()
		r = r.Clone(ctx)
		r.Header.Set("Authorization", "Bearer "+stream.session.id)
		response, err := fakehttp.Handler(feed.ServeHTTP).RoundTrip(r)
		if err != nil {
			return nil, err
		}
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(response.Body, stream), response.Body}
		return response, nil
	}
}

// follow maintains the tab's copy until ctx ends.
func (w *feedWorld) follow(ctx context.Context, tab *feedTab, addresses []string, form client.Option) {
	nodes, err := client.New(client.Config{Addresses: addresses, Transport: w.transport(tab)})
	if err != nil {
		w.t.Error(err)
		return
	}
	for since := uint64(0); ctx.Err() == nil; time.Sleep(time.Second) {
		for event, err := range nodes.Watch(ctx, tree.Path{tab.path}, form, client.Since(since)) {
			if err != nil {
				break
			}
			since = event.Revision
			w.mu.Lock()
			if event.Reset || event.Result != nil {
				clear(tab.copy)
			}
			if tab.path == "count" {
				err = event.Decode(&tab.count)
			} else if event.Exists && event.Result != nil {
				err = event.Decode(&tab.copy)
			}
			for _, child := range event.Children {
				var room feedRoom
				delete(tab.copy, child.Key)
				if !child.Deleted && err == nil {
					err = json.Unmarshal(child.Value, &room)
					tab.copy[child.Key] = room
				}
			}
			w.mu.Unlock()
			if err != nil {
				w.t.Errorf("revision %d: %v", event.Revision, err)
			}
		}
	}
}

// apply repeats a write until it succeeds, so that each write of the model follows the previous one in the log.
func (w *feedWorld) apply(ops ...cluster.Op) {
	for attempt := 0; ; attempt++ {
		_, err := w.c.Node(w.c.Leader()).Apply(w.t.Context(), ops...)
		if err == nil {
			return
		} else if attempt == 5 {
			w.t.Fatal(err)
		}
	}
}

// mark returns a new marker.
func (w *feedWorld) mark(kind string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.clock++
	marker := fmt.Sprintf("%s-%d", kind, w.clock)
	w.readers[marker], w.written[marker] = map[string]bool{}, w.clock
	return marker
}

// assign gives a room other members and a new secret.
func (w *feedWorld) assign(key string) {
	room := feedRoom{Secret: w.mark("secret"), Members: map[string]bool{}}
	w.mu.Lock()
	for range w.random.IntN(3) {
		user := feedUsers[w.random.IntN(len(feedUsers))]
		room.Members[user], w.readers[key][user], w.readers[room.Secret][user] = true, true, true
	}
	w.mu.Unlock()
	ops := []cluster.Op{cluster.Put(tree.Path{"rooms", key}, room)}
	if w.random.IntN(2) == 0 {
		ops = append(ops, cluster.Expire(tree.Path{"rooms", key}, time.Duration(1+w.random.IntN(4))*time.Second))
	}
	w.apply(ops...)
}

func (w *feedWorld) logIn(tab *feedTab) {
	session := &feedSession{id: w.mark("session"), user: feedUsers[w.random.IntN(len(feedUsers))]}
	w.apply(cluster.Put(tree.Path{"sessions", session.id}, session.user))
	w.mu.Lock()
	defer w.mu.Unlock()
	tab.session = session
}

func (w *feedWorld) revoke(session *feedSession) {
	if session.revoked == 0 {
		w.apply(cluster.Delete(tree.Path{"sessions", session.id}))
		session.revoked = w.clock
	}
}

func (w *feedWorld) disconnect(tab *feedTab) {
	w.mu.Lock()
	defer w.mu.Unlock()
	tab.disconnect()
}

func (w *feedWorld) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failure = err
}

// step makes one random change.
func (w *feedWorld) step(tab *feedTab) {
	key := w.rooms[max(len(w.rooms)-1-w.random.IntN(8), 0)]
	switch n := w.random.IntN(24); {
	case n < 5:
		w.rooms = append(w.rooms, w.mark("room"))
		w.assign(w.rooms[len(w.rooms)-1])
	case n < 12:
		w.assign(key)
	case n < 13:
		w.apply(cluster.Delete(tree.Path{"rooms", key}))
	case n < 14:
		w.revoke(tab.session)
	case n < 15: // the old stream must end by itself
		w.revoke(tab.session)
		w.logIn(tab)
	case n < 17:
		w.logIn(tab)
		w.disconnect(tab)
	case n < 19:
		w.disconnect(tab)
	case n < 23:
		w.toggleDeputy(tab.session.user)
	default:
		w.fail(&cluster.Error{Operation: "get", Path: tree.Path{"rooms", key}, Err: cluster.ErrTooLarge})
		w.assign(key)
		w.c.Advance(300 * time.Millisecond)
		w.fail(nil)
	}
	w.c.Advance(time.Duration(w.random.IntN(400)) * time.Millisecond)
}

// checkStreams looks for markers that the session of a stream was not allowed to see.
func (w *feedWorld) checkStreams() {
	seen := 0
	for _, stream := range w.streams {
		session := stream.session
		for _, marker := range feedMarker.FindAllString(stream.bytes.String(), -1) {
			seen++
			allowed := w.readers[marker][session.user] || stream.tab.views && w.deputyMaySee(session.user, marker)
			if !allowed || session.revoked != 0 && w.written[marker] > session.revoked {
				w.t.Fatalf("%s has reached the session %+v:\n%s", marker, *session, &stream.bytes)
			}
		}
	}
	if seen < 100 {
		w.t.Errorf("the streams have only %d markers", seen)
	}
}

func TestFeedRevealsOnlyTheCallersRecords(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) { runFeedWorld(t, c, seed) })
		})
	}
}

func runFeedWorld(t *testing.T, c *clustertest.Cluster, seed uint64) {
	w := &feedWorld{
		t: t, c: c, random: rand.New(rand.NewPCG(seed, 0)),
		feeds: map[string]http.Handler{}, readers: map[string]map[string]bool{}, written: map[string]int{},
		deputyUntil: map[[2]string]int{},
	}
	ids := append(slices.Clone(c.IDs()), c.AddMirror())
	for _, id := range ids {
		w.serve(id)
	}
	w.rooms = []string{w.mark("room")}
	w.assign(w.rooms[0])

	ctx, cancel := context.WithCancel(t.Context())
	var following sync.WaitGroup
	stop := func() { cancel(); following.Wait() }
	defer stop()
	forms := []client.Option{client.Param("pace", "500ms"), client.OnlyChildren(), client.WithChanges()}
	paths := []string{"count", "routed", "count", "unrouted", "unrouted", "unrouted", "routed", "routed", "routed"}
	var tabs []*feedTab
	for i, path := range paths {
		tab := &feedTab{path: path, copy: map[string]feedRoom{}, disconnect: func() {}}
		tabs = append(tabs, tab)
		w.logIn(tab)
		addresses := slices.Concat(ids[i%len(ids):], ids[:i%len(ids)])
		if i == len(paths)-1 {
			addresses = c.Mirrors()
		}
		following.Go(func() { w.follow(ctx, tab, addresses, forms[i%3]) })
	}
	for i, parameters := range []string{"", "delta=false", "pace=500ms", "progress=1s", "progress=1s"} {
		tab := &feedTab{views: true, path: parameters, disconnect: func() {}}
		w.logIn(tab)
		addresses := slices.Concat(ids[i:], ids[:i])
		if i == len(ids) {
			addresses = c.Mirrors()
		}
		tabs = append(tabs, tab)
		following.Go(func() { w.followViews(ctx, tab, addresses) })
	}
	var down string
	for n := range 150 {
		switch n % 75 {
		case 20:
			down = []string{c.Leader(), c.Followers()[0]}[n/75]
			c.Kill(down)
		case 50:
			c.Restart(down)
			w.serve(down)
		}
		w.step(tabs[w.random.IntN(len(tabs))])
	}
	for _, tab := range tabs {
		if tab.session.revoked != 0 {
			w.logIn(tab)
		}
	}
	c.Advance(time.Minute)
	c.Converged()
	stop()

	w.checkStreams()
	w.checkViews(tabs)
	item, _ := c.Node(c.Leader()).Tree().Get(tree.Path{"rooms"})
	for i, tab := range tabs[:len(paths)] {
		var want map[string]feedRoom
		if err := json.Unmarshal([]byte(item.Value().String()), &want); err != nil {
			t.Fatal(err)
		}
		if tab.path == "count" {
			if tab.count != len(want) {
				t.Errorf("tab %d ends with %d rooms, want %d", i, tab.count, len(want))
			}
			continue
		}
		maps.DeleteFunc(want, func(_ string, room feedRoom) bool { return !room.Members[tab.session.user] })
		if got, want := fmt.Sprint(tab.copy), fmt.Sprint(want); got != want {
			t.Errorf("tab %d of %s ends with %s, want %s", i, tab.session.user, got, want)
		}
	}
}
