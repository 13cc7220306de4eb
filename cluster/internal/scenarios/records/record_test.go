package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

type org struct {
	Name   string         `json:"name"`
	Labels map[string]int `json:"labels,omitempty"`
}

var (
	tenantsPath = tree.Path{"tenants"}
	acmePath    = tenantsPath.Child("acme")
	ordersPath  = acmePath.Child("orders")
)

// tenant is the record acme, as one node sees it.
type tenant struct {
	cluster.Ref[org]
	t    testing.TB
	ctx  context.Context
	node *cluster.Node
	orgs cluster.Map[org]
}

func tenantOn(t testing.TB, node *cluster.Node) tenant {
	orgs := cluster.NewMap[org](node, tenantsPath)
	return tenant{orgs.Ref("acme"), t, t.Context(), node, orgs}
}

// atLevel runs test on a cluster at a feature level.
func atLevel(t *testing.T, level protocol.Level, test func(a tenant, v *testcluster.Virtual)) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(level)
		test(tenantOn(t, v.Nodes[v.Leader()]), v)
	})
}

func atBothLevels(t *testing.T, test func(a tenant, v *testcluster.Virtual)) {
	for _, level := range []protocol.Level{protocol.KeepLevel - 1, protocol.KeepLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { atLevel(t, level, test) })
	}
}

func (a tenant) store(text string) {
	scenarios.MustApply(a.t, a.node, cluster.Delete(acmePath), cluster.Put(acmePath, json.RawMessage(text)))
}

func (a tenant) expect(after, want string) {
	a.t.Helper()
	item, _ := scenarios.Must(a.node.Read(a.ctx)).Get(acmePath)
	got := item.Value().String()
	if got != want {
		a.t.Errorf("after %s, the record is %s, want %s", after, got, want)
	}
}

// addOrders adds the orders 0 to n-1.
func (a tenant) addOrders(n int) {
	for from := 0; from < n; from += 5000 {
		orders := map[string]any{}
		for i := from; i < min(from+5000, n); i++ {
			orders[fmt.Sprint(i)] = map[string]any{"item": "a book", "count": i}
		}
		scenarios.Must(a.node.Set(a.ctx, ordersPath, orders))
	}
}

func (a tenant) addOrder() { scenarios.MustApply(a.t, a.node, cluster.Create(ordersPath, 1)) }

func rename(o org) (org, error) {
	o.Name += "x"
	return o, nil
}

func TestPutKeepsCollectionsAndNoFlag(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		value, owner := org{Name: "new"}, tree.Path{"owner"}
		for name, put := range map[string]func(){
			"Put": func() { scenarios.Must(a.orgs.Put(a.ctx, "acme", value)) },
			"PutIn": func() {
				scenarios.Must(a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
					err := a.PutIn(tx, value)
					if len(tx.Keys(acmePath)) != 2 {
						a.t.Errorf("the transaction sees the keys %v", tx.Keys(acmePath))
					}
					return err
				}))
			},
			"an else branch": func() {
				scenarios.Must(a.node.Decide(a.ctx, cluster.Transaction{If: []cluster.Condition{cluster.Missing(acmePath)}, Else: a.PutOps(value)}))
			},
			"OnLeave": func() {
				scenarios.MustApply(a.t, a.node, cluster.Put(owner, 1), cluster.OnLeave(owner, a.PutOps(value)...))
				scenarios.MustApply(a.t, a.node, cluster.Delete(owner))
			},
		} {
			a.store(`{"Name":"old","admin":true,"labels":{"a":1},"orders":{"o1":1},"roles":["admin"]}`)
			put()
			a.expect(name, `{"name":"new","orders":{"o1":1}}`)
		}
	})
}

func TestPutSeesTheEarlierOperationsOfItsWrite(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		ops := append([]cluster.Op{cluster.Put(ordersPath.Child("o1"), 1)}, a.WithTTL(time.Hour).PutOps(org{Name: "a"})...)
		result := scenarios.MustApply(a.t, a.node, append(ops, cluster.Add(tree.Path{"count"}, 7))...)
		a.expect("an order and a put", `{"name":"a","orders":{"o1":1}}`)
		_, leased := a.TTL()
		if !leased || result.Value(3).Int() != 7 {
			a.t.Errorf("the record has a TTL: %t, and the results are %v", leased, result.Values())
		}
		_, err := a.node.Apply(a.ctx, append(a.PutOps(org{}), cluster.Remove(tree.Path{"missing"}))...)
		failed, _ := errors.AsType[*cluster.Error](err)
		if !errors.Is(err, cluster.ErrNotFound) || !failed.Path.Equal(tree.Path{"missing"}) {
			a.t.Errorf("got %v, want the error of the removal", err)
		}
		scenarios.MustApply(a.t, a.node, append([]cluster.Op{cluster.Delete(acmePath)}, a.PutOps(org{Name: "b"})...)...)
		a.expect("a delete and a put", `{"name":"b"}`)
	})
}

func TestPutOnALaggingNodeKeepsANewCollection(t *testing.T) {
	atBothLevels(t, func(a tenant, v *testcluster.Virtual) {
		id := v.Follower()
		lagging := tenantOn(a.t, v.Nodes[id])
		for _, stored := range []string{``, `{"name":"old"}`, `{"name":"old","orders":{}}`} {
			scenarios.Must(a.Delete(a.ctx))
			if stored != "" {
				a.store(stored)
			}
			scenarios.Must(lagging.node.Read(a.ctx))
			done := make(chan error)
			v.Behind(id, func(*cluster.Node) {
				scenarios.Must(a.node.Put(a.ctx, ordersPath.Child("o1"), 1))
				go func() {
					_, err := lagging.Put(a.ctx, org{Name: "new"})
					done <- err
				}()
				time.Sleep(10 * time.Millisecond)
			})
			scenarios.Must(0, <-done)
			a.expect("a put over "+stored, `{"name":"new","orders":{"o1":1}}`)
		}
	})
}

func TestOverwriteDeletesCollectionsAndSetsTheTTL(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		a.store(`{"name":"old","orders":{"o1":1}}`)
		_, err := a.Overwrite(a.ctx, org{}, cluster.Missing(acmePath))
		if !errors.Is(err, cluster.ErrExists) {
			a.t.Errorf("got %v, want the condition's error", err)
		}
		scenarios.Must(a.orgs.WithTTL(time.Hour).Overwrite(a.ctx, "acme", org{Name: "new"}))
		a.expect("Overwrite", `{"name":"new"}`)
		_, leased := a.TTL()
		if !leased {
			a.t.Error("the record has no TTL")
		}
	})
}

// typedCalls returns the calls that must cost what they read and change. Each runs meanwhile between its read and its write.
func typedCalls(a tenant, edit func(org) (org, error), meanwhile func()) map[string]func() {
	change := func(o org) (org, error) {
		meanwhile()
		return edit(o)
	}
	setting := cluster.NewSetting(a.node, acmePath, org{})
	return map[string]func(){
		"Update":  func() { scenarios.Must(a.Update(a.ctx, change)) },
		"Upsert":  func() { scenarios.Must(a.Upsert(a.ctx, func(o org, _ bool) (org, error) { return change(o) })) },
		"Migrate": func() { scenarios.Must(a.orgs.Migrate(a.ctx, change)) },
		"Setting": func() {
			scenarios.Must(setting.Update(a.ctx, change))
			scenarios.Must(setting.Get())
		},
		"GetAndPut": func() { scenarios.Must(a.Put(a.ctx, scenarios.Must(change(scenarios.Must(a.Get()).Value)))) },
		"GetIn": func() {
			scenarios.Must(a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
				o, _, err := a.GetIn(tx)
				return errors.Join(err, a.PutIn(tx, scenarios.Must(change(o))))
			}))
		},
		"Exists": func() {
			scenarios.Must(a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
				meanwhile()
				return tx.Do(cluster.Add(acmePath.Child("count"), 1).If(cluster.Exists(acmePath)))
			}))
		},
	}
}

func TestTypedCallsNeitherCopyOrdersNorConflictWithThem(t *testing.T) {
	atLevel(t, protocol.KeepLevel, func(a tenant, _ *testcluster.Virtual) {
		const orders = 10_000
		a.store(`{"name":""}`)
		a.addOrders(orders)
		scenarios.AwaitIdle() // the members' checkpoints allocate too
		runs := 0
		calls := typedCalls(a, rename, func() {
			runs++
			if runs == 1 {
				a.addOrder()
			}
		})
		for name, call := range calls {
			runs = 0
			allocated := scenarios.AllocatedBy(call)
			if runs != 1 || allocated > orders*50 {
				a.t.Errorf("%s ran %d times and allocated %d bytes", name, runs, allocated)
			}
		}
		stored, _ := a.node.Tree().Get(ordersPath)
		name := scenarios.Must(a.Get()).Value.Name
		if stored.Len() != orders+len(calls) || name != "xxxxxx" {
			a.t.Errorf("the tenant %q has %d orders", name, stored.Len())
		}
	})
}

func TestUpdateConflictsWithFieldsAndKeepsTheRest(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		a.store(`{"count":1,"labels":{"a":1},"name":"a","orders":{"o1":1}}`)
		rivals := []cluster.Op{cluster.Put(acmePath.Child("name"), "b"), cluster.Delete(acmePath.Child("labels")), cluster.Put(acmePath.Child("labels", "b"), 1)}
		scenarios.Must(a.Update(a.ctx, func(o org) (org, error) {
			if len(rivals) > 0 {
				scenarios.MustApply(a.t, a.node, rivals[0])
				rivals = rivals[1:]
			}
			return org{Name: fmt.Sprint(o.Name, o.Labels)}, nil
		}))
		a.expect("Update", `{"count":1,"name":"bmap[b:1]","orders":{"o1":1}}`)
	})
}

func TestExistsConflictsWithTheDeletion(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		a.store(`{"name":"a"}`)
		runs := 0
		_, err := a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
			runs++
			scenarios.Must(a.Delete(a.ctx))
			return tx.Put(ordersPath.Child("o1"), 1, cluster.Exists(acmePath))
		})
		if runs != 2 || !errors.Is(err, cluster.ErrNotFound) {
			a.t.Errorf("got %v after %d runs, want ErrNotFound after 2", err, runs)
		}
	})
}

func TestReadAfterPutInDependsOnWhatIsKept(t *testing.T) {
	first := scenarios.ParseQuery(t, `{"_":"$key","limit":1}`).At(acmePath)
	for name, c := range map[string]struct {
		read func(tx *cluster.Tx) any
		want string
	}{
		"a limited query": {func(tx *cluster.Tx) any {
			keys, _ := tx.Query(first)
			return keys
		}, `["carts"]`},
		"the keys":    {func(tx *cluster.Tx) any { return tx.Keys(acmePath) }, `[carts name orders]`},
		"a condition": {func(tx *cluster.Tx) any { return tx.Put(tree.Path{"x"}, 1, cluster.Exists(acmePath.Child("carts"))) }, `<nil>`},
	} {
		atLevel(t, protocol.KeepLevel, func(a tenant, _ *testcluster.Virtual) {
			a.store(`{"admin":true,"carts":{},"name":"a","orders":{"o1":1}}`)
			var got string
			scenarios.Must(a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
				err := a.PutIn(tx, org{})
				got = fmt.Sprint(c.read(tx))
				scenarios.Must(a.node.Put(a.ctx, acmePath.Child("carts", "c1"), 1))
				return err
			}))
			if got != c.want {
				a.t.Errorf("%s: the transaction has committed after reading %s, want %s", name, got, c.want)
			}
		})
	}
}
