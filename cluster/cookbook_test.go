package cluster_test

// The cookbook has ten common uses. This file covers shared configuration and
// discovery, cookbook_work_test.go jobs and inventory, and cookbook_web_test.go web
// services.

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// Feature flags: every instance watches one struct and keeps the last valid value
// for its requests. A change made on any instance reaches all of them without a
// restart. A malformed value is reported as ErrWrongKind; the watch continues, and
// the last valid value stays in use. Instances do not switch at exactly the same
// moment, so do not use a flag for a change that must be simultaneous.
func Example_featureFlags() {
	type features struct {
		NewCheckout bool `json:"newCheckout"`
		UploadLimit int  `json:"uploadLimit"`
	}
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	admin := cluster.NewRef[features](node, tree.Path{"features"})
	if _, err := admin.Put(ctx, features{UploadLimit: 10}); err != nil {
		log.Fatal(err)
	}

	var live [3]atomic.Pointer[features] // one in each instance, read by its requests
	follow := func(instance int) {
		for event, err := range cluster.NewRef[features](node, tree.Path{"features"}).Watch(ctx) {
			if errors.Is(err, cluster.ErrWrongKind) {
				continue // and report it
			}
			if err != nil {
				return // the node is closed, or ctx is done
			}
			value := event.Value
			live[instance].Store(&value)
			if value.NewCheckout {
				return // ends the example
			}
		}
	}
	var instances sync.WaitGroup
	for i := range live {
		instances.Go(func() { follow(i) })
	}
	if _, err := admin.Update(ctx, func(f features) (features, error) {
		f.NewCheckout = true
		return f, nil
	}); err != nil {
		log.Fatal(err)
	}
	instances.Wait()
	for i := range live {
		fmt.Printf("%+v\n", *live[i].Load())
	}
	// Output:
	// {NewCheckout:true UploadLimit:10}
	// {NewCheckout:true UploadLimit:10}
	// {NewCheckout:true UploadLimit:10}
}

// Presence: each instance lists the users connected to it. An entry is deleted when
// the user disconnects, or when the instance's session expires, and a watch can
// tell the two apart. The deletion is conditional, so an instance cannot remove a
// user who has reconnected elsewhere. The users of a crashed instance stay listed
// for up to the TTL. To list the instances themselves, use recipe.Members.
func Example_presence() {
	type presence struct {
		Instance string `json:"instance"`
		Device   string `json:"device"`
	}
	// Three instances in one process. A real service has one node per process, with a Dir and TCP.
	peers := []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
	network := memnet.New()
	var nodes []*cluster.Node
	for _, peer := range peers {
		node, err := cluster.Open(context.Background(), cluster.Config{
			ID: peer.ID, Peers: peers, Network: network.Host(peer.ID), HeartbeatTimeout: 200 * time.Millisecond,
			Tune: func(e *cluster.Engine) {
				e.Logs, e.Stable, e.Snapshots = raft.NewInmemStore(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
			},
		})
		if err != nil {
			log.Fatal(err)
		}
		defer node.Close()
		nodes = append(nodes, node)
	}
	ctx := context.Background()
	online := cluster.NewMap[presence](nodes[0], tree.Path{"online"})
	connected := func(on *cluster.Node, user string, as presence) {
		entry := online.Ref(user).Path()
		if _, err := on.Apply(ctx, cluster.Set(entry, as), cluster.Ephemeral(entry, 10*time.Second)); err != nil {
			log.Fatal(err)
		}
	}
	disconnected := func(on *cluster.Node, user string, as presence) {
		entry := online.Ref(user).Path()
		if _, err := on.Remove(ctx, entry, cluster.Equals(entry, as)); err != nil {
			log.Fatal(err)
		}
	}
	traffic := func() {
		connected(nodes[1], "anna", presence{"b", "phone"})
		connected(nodes[2], "bert", presence{"c", "laptop"})
		disconnected(nodes[1], "anna", presence{"b", "phone"})
		nodes[2].Close() // or it crashes
	}

	for event, err := range online.Watch(ctx, cluster.EveryChange()) {
		if err != nil {
			log.Fatal(err)
		}
		if event.Synced {
			go traffic()
		}
		for _, change := range event.Changes {
			switch {
			case !change.Was:
				fmt.Println(change.Key, "came with a", change.New.Device)
			case !change.Is && event.Reasons.Has(cluster.ReasonSession):
				fmt.Println(change.Key, "was lost with an instance")
				return
			case !change.Is:
				fmt.Println(change.Key, "went")
			}
		}
	}
	// Output:
	// anna came with a phone
	// bert came with a laptop
	// anna went
	// bert was lost with an instance
}

// Editable configuration: a new value is validated before it is written, and is
// rejected if another was saved since the editor was opened. The previous value is
// saved for rollback in the same transaction. Validation is the service's job, so
// instances of an older release validate by their older rules.
func Example_configuration() {
	type pool struct {
		Min int `json:"min"`
		Max int `json:"max"`
	}
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	current := cluster.NewRef[pool](node, tree.Path{"config", "pool"})
	former := cluster.NewRef[pool](node, tree.Path{"config", "formerPool"})
	opened, err := current.Put(ctx, pool{Min: 2, Max: 10})
	if err != nil {
		log.Fatal(err)
	}

	save := func(seen uint64, edited pool) error {
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			return current.UpdateIn(tx, func(was pool) (pool, error) {
				if edited.Min > edited.Max {
					return was, fmt.Errorf("at least %d and at most %d", edited.Min, edited.Max)
				}
				return edited, former.PutIn(tx, was)
			}, cluster.Unmodified(current.Path(), seen))
		})
		return err
	}
	fmt.Println("invalid:", save(opened, pool{Min: 20, Max: 10}))
	fmt.Println("saved:", save(opened, pool{Min: 2, Max: 50}))
	fmt.Println("stale:", errors.Is(save(opened, pool{Min: 5, Max: 10}), cluster.ErrConflict))

	if _, err := node.Transact(ctx, func(tx *cluster.Tx) error {
		was, exists, err := former.GetIn(tx)
		if err != nil || !exists {
			return errors.Join(err, errors.New("there is nothing to go back to"))
		}
		return current.PutIn(tx, was)
	}); err != nil {
		log.Fatal(err)
	}
	now, err := current.Get()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("rolled back: %+v\n", now.Value)
	// Output:
	// invalid: at least 20 and at most 10
	// saved: <nil>
	// stale: true
	// rolled back: {Min:2 Max:10}
}

// Service catalog: services refer to their dependencies by links, so one query
// resolves them all and a watch of it reports when one moves. A condition on a
// query prevents deleting a service that is still needed. A link is only a path: if
// its target is deleted without that condition, it reads as missing.
func Example_serviceCatalogue() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	services := tree.Path{"services"}
	payments := services.Child("payments")
	if _, err := node.Apply(ctx,
		cluster.Insert(payments, map[string]any{"address": "10.0.0.7:443"}),
		cluster.Insert(services.Child("search"), map[string]any{"address": "10.0.0.8:443"}),
		cluster.Insert(services.Child("shop"), map[string]any{"needs": map[string]any{
			"payments": payments, // a path is stored as a link
			"search":   services.Child("search"),
		}})); err != nil {
		log.Fatal(err)
	}

	needs, err := tree.Subtree(services.Child("shop").Child("needs")).Select(tree.Each(tree.Fields("address")).Keyed())
	if err != nil {
		log.Fatal(err)
	}
	for event, err := range node.Watch(ctx, needs) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Value)
		if !event.Synced {
			break
		}
		if _, err := node.Update(ctx, payments, map[string]any{"address": "10.0.1.7:443"}); err != nil {
			log.Fatal(err)
		}
	}

	dependents, err := tree.Subtree(services).Select(tree.Keys().Where(tree.Field("needs.payments").Equals(payments)))
	if err != nil {
		log.Fatal(err)
	}
	who, _ := dependents.Eval(node.Tree())
	_, err = node.Remove(ctx, payments, cluster.Matches(dependents, []string{}))
	fmt.Println("needed by", who, errors.Is(err, cluster.ErrConflict))
	// Output:
	// {"payments":{"address":"10.0.0.7:443"},"search":{"address":"10.0.0.8:443"}}
	// {"payments":{"address":"10.0.1.7:443"},"search":{"address":"10.0.0.8:443"}}
	// needed by ["shop"] true
}
