package cluster_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Routing table: a View compiles the routes into a lookup table for a proxy, and
// updates it incrementally. It includes every write that has returned on its node.
// In-flight requests still read the previous table, so each update makes a new one
// that shares the unchanged hosts.
func Example_routingTable() {
	type route struct {
		Host    string `json:"host"`
		Prefix  string `json:"prefix"`
		Backend string `json:"backend"`
	}
	type table map[string][]route // by host, longest prefix first
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	routes := cluster.NewMap[route](node, tree.Path{"routes"})
	if _, err := routes.Insert(ctx, "shop", route{"shop.example.com", "/", "10.0.0.1"}); err != nil {
		log.Fatal(err)
	}
	if _, err := routes.Insert(ctx, "api", route{"shop.example.com", "/api/", "10.0.0.2"}); err != nil {
		log.Fatal(err)
	}

	whole, err := tree.Subtree(routes.Path()).Select(tree.Each(tree.Whole()).Keyed())
	if err != nil {
		log.Fatal(err)
	}
	view := cluster.NewView(node, whole, func(compiled table, e cluster.Event) table {
		next := table{}
		maps.Copy(next, compiled)
		for _, change := range e.Changes() {
			var old, now route
			if change.Was && change.Old.Decode(&old) == nil {
				others := slices.Clone(next[old.Host])
				next[old.Host] = slices.DeleteFunc(others, func(r route) bool { return r == old })
			}
			if change.Is && change.New.Decode(&now) == nil { // skip malformed routes
				next[now.Host] = append(slices.Clone(next[now.Host]), now)
				slices.SortFunc(next[now.Host], func(a, b route) int { return cmp.Compare(len(b.Prefix), len(a.Prefix)) })
			}
		}
		return next
	})
	defer view.Close()
	backend := func(host, path string) string {
		compiled, _ := view.Get()
		for _, r := range compiled[host] {
			if strings.HasPrefix(path, r.Prefix) {
				return r.Backend
			}
		}
		return "none"
	}

	fmt.Println(backend("shop.example.com", "/cart"), backend("shop.example.com", "/api/cart"))
	if _, err := routes.Put(ctx, "api", route{"api.example.com", "/", "10.0.0.3"}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(backend("shop.example.com", "/api/cart"), backend("api.example.com", "/cart"))
	// Output:
	// 10.0.0.1 10.0.0.2
	// 10.0.0.1 10.0.0.3
}

// Web sessions: any instance serves any user. A session has a 30-minute lease, which
// is renewed only in its second half, so it can expire after 15 idle minutes. Read is
// linearizable, so it sees a login or a logout that another instance has just
// handled, which Get could miss. Logging out
// everywhere is a transaction, so it cannot miss a session opened concurrently.
func Example_webSessions() {
	type session struct {
		User   string `json:"user"`
		Device string `json:"device"`
	}
	const idle = 30 * time.Minute
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	at := func(token string) tree.Path { // store only a hash of the token
		sum := sha256.Sum256([]byte(token))
		return tree.Path{"sessions", hex.EncodeToString(sum[:])}
	}
	open := func(node *cluster.Node, user, device string) (token string) {
		token = rand.Text()
		if _, err := node.Apply(ctx, cluster.Insert(at(token), session{user, device}), cluster.Expire(at(token), time.Minute)); err != nil {
			log.Fatal(err)
		}
		return token
	}
	use := func(node *cluster.Node, token string) (session, bool) {
		found, err := cluster.NewRef[session](node, at(token)).Read(ctx)
		if err != nil {
			log.Fatal(err)
		}
		if left, _ := node.Lease(at(token)); found.Exists && left < idle/2 {
			_, err := node.Apply(ctx, cluster.Expire(at(token), idle))
			if errors.Is(err, cluster.ErrNotFound) {
				return session{}, false // it has just expired
			} // after any other error the old lease remains
		}
		return found.Value, found.Exists
	}

	token := open(node, "anna", "phone")
	open(node, "anna", "laptop")
	fmt.Println(use(node, token))
	left, _ := node.Lease(at(token))
	fmt.Println(left.Round(time.Minute))

	ofAnna := tree.Field("user").Equals("anna")
	sessions := tree.Subtree(tree.Path{"sessions"})
	query, err := sessions.Select(tree.Each(tree.Fields("device")).Where(ofAnna).OrderBy("device"))
	if err != nil {
		log.Fatal(err)
	}
	devices, _ := query.Eval(node.Tree())
	fmt.Println(devices)
	keys, err := sessions.Select(tree.Keys().Where(ofAnna))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := node.Transact(ctx, func(tx *cluster.Tx) error {
		open, _ := tx.Query(keys)
		for _, key := range open.Elements() {
			if err := tx.Do(cluster.Remove(sessions.Path().Child(key.Str()))); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(use(node, token))
	// Output:
	// {anna phone} true
	// 30m0s
	// [{"device":"laptop"},{"device":"phone"}]
	// { } false
}

// Change feed: one instance copies each change into another system, such as a
// search index, which stores the revision in the same transaction as the change.
// Any instance can then resume without gaps or duplicates. A feed that has fallen
// behind the node's history receives the whole state as one event, and replaces its
// copy. Use recipe.Election to choose the instance; if two overlap, the other
// system rejects the lower revision.
func Example_changeFeed() {
	type product struct {
		Name string `json:"name"`
	}
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	shop := cluster.NewMap[product](node, tree.Path{"products"})
	if _, err := shop.Insert(ctx, "7", product{"Tent"}); err != nil {
		log.Fatal(err)
	}
	if _, err := shop.Insert(ctx, "8", product{"Stove"}); err != nil {
		log.Fatal(err)
	}
	if _, err := shop.Put(ctx, "7", product{"Tent for two"}); err != nil {
		log.Fatal(err)
	}

	type index struct { // stands in for the other system
		revision uint64
		names    map[string]string
	}
	search := index{names: map[string]string{}}
	feed := func(node *cluster.Node, until uint64) {
		products := cluster.NewMap[product](node, tree.Path{"products"})
		for event, err := range products.Watch(ctx, cluster.EveryChange(), cluster.Since(search.revision)) {
			if errors.Is(err, cluster.ErrWrongKind) {
				continue // a malformed product is left out of the index
			}
			if err != nil {
				log.Fatal(err)
			}
			if event.Whole {
				clear(search.names)
			}
			for _, change := range event.Changes {
				if change.Is {
					search.names[change.Key] = change.New.Name
				} else {
					delete(search.names, change.Key)
				}
				fmt.Println(event.Revision, change.Key, change.Is)
			}
			search.revision = event.Revision // committed with the above
			if event.Revision >= until {
				return // simulates a crash, or ends the example
			}
		}
	}
	feed(node, 2)
	if _, err := shop.Remove(ctx, "8"); err != nil {
		log.Fatal(err)
	}
	feed(node, 4)
	fmt.Println(search)
	// Output:
	// 1 7 true
	// 2 8 true
	// 3 7 true
	// 4 8 false
	// {4 map[7:Tent for two]}
}
