package records

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
)

// Below protocol.KeepLevel the writer's node works out what a Put keeps, from a state that can be stale.

// The node predicts that the write empties the collection, and a Put deletes an empty object.
func TestPutAfterDeletingTheLastKnownOrderKeepsANewOne(t *testing.T) {
	for name, write := range map[string]func(tenant) (cluster.Result, error){
		"Apply": func(a tenant) (cluster.Result, error) {
			return a.node.Apply(a.ctx, append([]cluster.Op{cluster.Delete(ordersPath.Child("o1"))}, a.PutOps(org{Name: "new"})...)...)
		},
		"Transact": func(a tenant) (cluster.Result, error) {
			return a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
				return errors.Join(tx.Do(cluster.Delete(ordersPath.Child("o1"))), a.PutIn(tx, org{Name: "new"}))
			})
		},
	} {
		atBothLevels(t, func(a tenant, v *testcluster.Virtual) {
			id := v.Follower()
			lagging := tenantOn(a.t, v.Nodes[id])
			a.store(`{"name":"old","orders":{"o1":1}}`)
			scenarios.Must(lagging.node.Read(a.ctx))
			done := make(chan error)
			v.Behind(id, func(*cluster.Node) {
				scenarios.Must(a.node.Put(a.ctx, ordersPath.Child("o2"), 1))
				go func() {
					_, err := write(lagging)
					done <- err
				}()
				time.Sleep(10 * time.Millisecond)
			})
			scenarios.Must(0, <-done)
			a.expect(name, `{"name":"new","orders":{"o2":1}}`)
		})
	}
}

func TestPutReturnsTheFailureOfItsOwnCondition(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		const stored = `{"name":"old","orders":{"o1":1}}`
		a.store(stored)
		ctx, cancel := context.WithTimeout(a.ctx, time.Second)
		defer cancel()
		for want, condition := range map[error]cluster.Condition{
			cluster.ErrExists:   cluster.Missing(acmePath),
			cluster.ErrNotFound: cluster.Exists(ordersPath.Child("o2")),
			cluster.ErrConflict: cluster.ItemUnmodified(acmePath, 0),
		} {
			_, err := a.Put(ctx, org{}, condition)
			if !errors.Is(err, want) || ctx.Err() != nil {
				a.t.Errorf("got %v, want %v at once", err, want)
			}
		}
		a.expect("the rejections", stored)
	})
}

func TestPutOnALaggingMirrorKeepsANewCollection(t *testing.T) {
	testcluster.Run(t, 0, scenarios.AcceptMirrors, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.KeepLevel - 1)
		a := tenantOn(t, v.Nodes[v.Leader()])
		a.store(`{"name":"old"}`)
		mirror := scenarios.Must(cluster.Open(a.ctx, cluster.Config{
			Mirror: true, ID: "m", Join: []string{v.Peers[0].Address}, MirrorToken: scenarios.MirrorToken, Network: v.Net.Host("m"),
		}))
		defer mirror.Close()
		scenarios.Must(mirror.Read(a.ctx))
		for _, member := range v.Peers {
			v.Net.Delay(member.ID, "m", 50*time.Millisecond)
		}
		scenarios.Must(a.node.Put(a.ctx, ordersPath.Child("o1"), 1))
		scenarios.Must(tenantOn(t, mirror).Put(testcluster.Within(t, time.Second), org{Name: "new"}))
		a.expect("the mirror's put", `{"name":"new","orders":{"o1":1}}`)
	})
}

// Each Put that changes the record's keys outdates all others that are in flight.
func TestPutsThatAddAndRemoveAFieldBackOff(t *testing.T) {
	atLevel(t, protocol.KeepLevel-1, func(a tenant, v *testcluster.Virtual) {
		const callers = 300
		v.DelayAll(2 * time.Millisecond)
		var writers sync.WaitGroup
		for i := range callers {
			value := org{Name: fmt.Sprint(i)}
			if i%2 == 0 {
				value.Labels = map[string]int{"a": 1}
			}
			writers.Go(func() { scenarios.Must(a.Put(a.ctx, value)) })
		}
		writers.Wait()
		_, writes := scenarios.Measured(t, a.node, "gstate_write_seconds", "")
		if writes > 20*callers {
			a.t.Errorf("%d callers have sent %d writes", callers, writes)
		}
	})
}
