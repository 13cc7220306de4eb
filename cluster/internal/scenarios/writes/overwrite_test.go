package writes

import (
	"bytes"
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

type organization struct{ Name string }

// busyRecord is a record that has a queue with one task, an IDs that has issued 1, and an undeclared field.
type busyRecord struct {
	cluster.Ref[organization]
	t    *testing.T
	ctx  context.Context
	node *cluster.Node
}

func newBusyRecord(t *testing.T, node *cluster.Node) busyRecord {
	r := busyRecord{cluster.NewRef[organization](node, tree.Path{"orgs", "acme"}), t, testcluster.Within(t, time.Hour), node}
	scenarios.Must(node.Set(r.ctx, r.Path(), map[string]any{"Name": "old", "Former": true}))
	scenarios.Must(r.queue().Put(r.ctx, "task"))
	r.nextID()
	return r
}

func withBusyRecord(t *testing.T, test func(r busyRecord)) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		test(newBusyRecord(t, v.Nodes["a"]))
	})
}

func (r busyRecord) queue() *recipe.Queue {
	return scenarios.Must(recipe.NewQueue(r.node, r.Path().Child("queues", "mail"), recipe.QueueConfig{}))
}

func (r busyRecord) nextID() int64 {
	return scenarios.Must(scenarios.Must(recipe.NewIDs(r.node, r.Path().Child("ids"), 1)).Next(r.ctx))
}

// expect checks the record's name and keys, and that its recipes are intact.
func (r busyRecord) expect(want string) {
	r.t.Helper()
	item, _ := scenarios.Must(r.node.Read(r.ctx)).Get(r.Path())
	got := scenarios.Must(r.Get()).Value.Name
	for key := range item.Children() {
		got += " " + key
	}
	if got != want {
		r.t.Fatalf("the record has %q, want %q", got, want)
	}
	scenarios.Must(0, scenarios.Must(r.queue().Take(r.ctx)).Ack(r.ctx))
	id := r.nextID()
	if id < 2 {
		r.t.Errorf("the generator repeats ID %d", id)
	}
}

// leave runs ops as on-leave operations.
func (r busyRecord) leave(ops ...cluster.Op) error {
	at := tree.Path{"trigger"}
	scenarios.Must(r.node.Apply(r.ctx, cluster.Put(at, 1), cluster.OnLeave(at, ops...)))
	_, err := r.node.Delete(r.ctx, at)
	return err
}

func TestUntypedWriteDoesNotOverwriteAQueueOrIDs(t *testing.T) {
	withBusyRecord(t, func(r busyRecord) {
		value := organization{"new"}
		for name, op := range map[string]cluster.Op{
			"put":              cluster.Put(r.Path(), value),
			"replace":          cluster.Replace(r.Path(), value),
			"put of the map":   cluster.Put(r.Path()[:1], map[string]any{}),
			"set of a leaf":    cluster.Set(r.Path(), 1),
			"set of a nil map": cluster.Set(r.Path(), map[string]any{"queues": nil}),
			"put with the IDs": cluster.Put(r.Path(), map[string]any{"ids": 1}),
		} {
			_, err := r.node.Apply(r.ctx, op)
			mustBeWrongKind(r.t, name, err)
			_, err = r.node.Transact(r.ctx, func(tx *cluster.Tx) error { return tx.Do(op) })
			mustBeWrongKind(r.t, name+" in a transaction", err)
			scenarios.Must(0, r.leave(op))
		}
		_, err := cluster.NewRef[map[string]int](r.node, r.Path()[:1]).Put(r.ctx, map[string]int{})
		mustBeWrongKind(r.t, "a typed put that removes an entry of a map", err)
		r.expect("old Former Name ids queues")
	})
}

func TestTypedPutKeepsAQueueAndIDs(t *testing.T) {
	value := organization{"new"}
	for name, put := range map[string]func(r busyRecord) error{
		"Put":      func(r busyRecord) error { _, err := r.Put(r.ctx, value); return err },
		"WithTTL":  func(r busyRecord) error { _, err := r.WithTTL(time.Hour).Put(r.ctx, value); return err },
		"on leave": func(r busyRecord) error { return r.leave(r.PutOps(value)...) },
		"on leave after a restore": func(r busyRecord) error {
			var file bytes.Buffer
			at := tree.Path{"trigger"}
			scenarios.Must(r.node.Apply(r.ctx, cluster.Put(at, 1), cluster.OnLeave(at, r.PutOps(value)...)))
			scenarios.Must(r.node.Backup(r.ctx, &file))
			scenarios.Must(r.node.Restore(r.ctx, scenarios.Must(cluster.ReadBackup(&file)), nil))
			_, err := r.node.Delete(r.ctx, at)
			return err
		},
		"PutIn and UpdateIn": func(r busyRecord) error {
			_, err := r.node.Transact(r.ctx, func(tx *cluster.Tx) error {
				scenarios.Must(0, r.PutIn(tx, organization{"first"}))
				return r.UpdateIn(tx, func(organization) (organization, error) { return value, nil })
			})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBusyRecord(t, func(r busyRecord) {
				scenarios.Must(0, put(r))
				r.expect("new Name ids queues")
			})
		})
	}
}

func TestRecordWithAQueueAndIDsCanBeRevertedAndDeleted(t *testing.T) {
	withBusyRecord(t, func(r busyRecord) {
		past := r.node.Tree().Revision()
		scenarios.Must(r.Put(r.ctx, organization{"new"}))
		scenarios.Must(r.node.Revert(r.ctx, r.Path(), past))
		r.expect("old Former Name ids queues")

		scenarios.Must(r.node.Put(r.ctx, r.Path(), map[string]any{"ids": 10})) // the queue is drained
		scenarios.Must(r.node.Put(r.ctx, r.Path().Child("ids"), nil))
		scenarios.Must(r.queue().Put(r.ctx, "task"))
		scenarios.Must(r.node.Put(r.ctx, r.Path().Child("queues", "mail"), map[string]any{}))
		scenarios.Must(r.node.Put(r.ctx, r.Path(), organization{}))
		scenarios.Must(newBusyRecord(r.t, r.node).Delete(r.ctx))
	})
}

func TestTypedPutWorksThroughoutAnUpgrade(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.KnownLevel - 1)
		for _, id := range []string{"a", "b"} {
			v.Upgrade(id)
			r := newBusyRecord(t, v.Nodes[id])
			scenarios.Must(r.Put(r.ctx, organization{id}))
			scenarios.Must(0, r.leave(r.PutOps(organization{id})...))
			r.expect(id + " Name ids queues")
		}
		v.Upgrade("c")
		v.MustBeAt(uint64(protocol.KnownLevel))
		r := newBusyRecord(t, v.Nodes["c"])
		scenarios.Must(r.Put(r.ctx, organization{"new"}))
		r.expect("new Name ids queues")
	})
}

func TestPutOfAnOutdatedCopyLosesNoTaskAndRepeatsNoID(t *testing.T) {
	for name, meanwhile := range map[string]func(r busyRecord){
		"an ID":  func(r busyRecord) { r.nextID() },
		"a task": func(r busyRecord) { scenarios.Must(r.queue().Put(r.ctx, "later")) },
	} {
		t.Run(name, func(t *testing.T) {
			withBusyRecord(t, func(r busyRecord) {
				copied, _ := r.node.Tree().Get(r.Path())
				scenarios.Must(r.node.Put(r.ctx, r.Path(), copied.Value()))
				meanwhile(r)
				_, err := r.node.Put(r.ctx, r.Path(), copied.Value())
				mustBeWrongKind(r.t, "the outdated copy", err)
				scenarios.Must(r.Update(r.ctx, func(organization) (organization, error) { return organization{"new"}, nil }))
				r.expect("new Former Name ids queues")
			})
		})
	}
}

func TestTypedPutOfACarriedCopyLosesNoTask(t *testing.T) {
	type carrier struct {
		Name  string
		Extra map[string]any `json:",embed"`
	}
	withBusyRecord(t, func(r busyRecord) {
		ref := cluster.NewRef[carrier](r.node, r.Path())
		copied := scenarios.Must(ref.Get()).Value
		scenarios.Must(r.queue().Put(r.ctx, "later"))
		_, err := ref.Put(r.ctx, copied)
		mustBeWrongKind(r.t, "the outdated copy", err)
		r.expect("old Former Name ids queues")
	})
}

func TestOutdatedCopyBringsBackNoFinishedTask(t *testing.T) {
	withBusyRecord(t, func(r busyRecord) {
		scenarios.Must(r.queue().Put(r.ctx, "later"))
		copied, _ := r.node.Tree().Get(r.Path())
		scenarios.Must(0, scenarios.Must(r.queue().Take(r.ctx)).Ack(r.ctx))
		for name, op := range map[string]func(tree.Path, any) cluster.Op{"put": cluster.Put, "set": cluster.Set} {
			_, err := r.node.Apply(r.ctx, op(r.Path(), copied.Value()))
			mustBeWrongKind(r.t, name, err)
		}
		r.expect("old Former Name ids queues")
	})
}

func TestOverwritingARecordLosesNoScheduleOrReaction(t *testing.T) {
	type open struct {
		tree.Unknown
		Name string
	}
	for name, start := range map[string]func(context.Context, *cluster.Node, tree.Path){
		"schedule": func(ctx context.Context, node *cluster.Node, path tree.Path) {
			schedule := scenarios.Must(recipe.NewSchedule(node, path, recipe.ScheduleConfig{When: recipe.Every(time.Second)}))
			_ = schedule.Run(ctx, func(context.Context, recipe.Firing) error { return nil })
		},
		"reaction": func(ctx context.Context, node *cluster.Node, path tree.Path) {
			reaction := scenarios.Must(recipe.NewReaction(node, path, tree.Subtree(tree.Path{"orders"}), recipe.ReactionConfig{}))
			_ = reaction.OnLeader(ctx, func(context.Context, recipe.Change) error { return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
				v.MustBeAt(uint64(protocol.KnownLevel))
				ctx, node := t.Context(), v.Nodes["a"]
				record := cluster.NewRef[open](node, tree.Path{"orgs", "acme"})
				path := record.Path().Child("work")
				start(testcluster.Within(t, 3*time.Second), node, path)
				stored, _ := scenarios.Must(node.Read(ctx)).Get(path)

				_, err := node.Put(ctx, record.Path(), open{Name: "untyped"})
				mustBeWrongKind(t, "an untyped put", err)
				scenarios.Must(record.Put(ctx, open{Name: "typed"}))
				scenarios.Must(record.Update(ctx, func(o open) (open, error) { o.Name = "edited"; return o, nil }))
				kept, exists := node.Tree().Get(path)
				if !exists || !kept.Value().Equal(stored.Value()) {
					t.Errorf("the recipe has %v, want %v", kept.Value(), stored.Value())
				}
				scenarios.Must(node.Apply(ctx, cluster.Delete(path), cluster.Put(record.Path(), open{})))
			})
		})
	}
}
