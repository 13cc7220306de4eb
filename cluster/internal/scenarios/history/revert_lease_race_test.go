package history

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// If the lease comes first, the revert must keep the item. If the revert comes first, there is no item to lease.
func TestRevertAndAConcurrentLeaseNeverBothSucceed(t *testing.T) {
	users, filler := scenarios.UsersPath, tree.Path{"users", "filler"}
	item := users.Child("extra", "token")
	for name, past := range map[string]func(*testing.T, *cluster.Node){
		"delete": func(t *testing.T, node *cluster.Node) { putJSON(t, node, users, `{"filler":1}`) },
		"put":    func(t *testing.T, node *cluster.Node) { putJSON(t, node, users, `{"filler":1,"extra":1}`) },
		"staged": func(t *testing.T, node *cluster.Node) {
			applyAll(t.Context(), t, node, cluster.SetSettings(cluster.Settings{Operations: 8}))
			for i := range 10 {
				applyAll(t.Context(), t, node, cluster.Put(users.Child(fmt.Sprint("u", i)), 1))
			}
		},
		"prepared": func(t *testing.T, node *cluster.Node) {
			applyAll(t.Context(), t, node, cluster.Put(filler, strings.Split(strings.Repeat("a", 8*largeRevert), "")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				leader, follower, ctx := c.Node(c.Leader()), c.Node(c.Followers()[0]), t.Context()
				past(t, leader)
				target := leader.Tree().Revision()
				was, _ := leader.Tree().Get(filler)
				c.SetLatency(10*time.Millisecond, 0)
				for delay := time.Duration(0); ; delay += 4 * time.Millisecond {
					wrong := map[string]any{"extra": map[string]any{"token": "anna"}, "filler": make([]int, was.Len())}
					applyAll(ctx, t, leader, cluster.Delete(item), cluster.Put(users, wrong))
					plan, leased := scenarios.Must(follower.PlanRevert(ctx, users, target)), make(chan error)
					go func() {
						time.Sleep(delay)
						_, err := leader.Apply(ctx, cluster.Expire(item, time.Hour))
						leased <- err
					}()
					_, revertErr := plan.Apply(ctx)
					leaseErr := <-leased
					if revertErr == nil && errors.Is(leaseErr, cluster.ErrNotFound) {
						return
					}
					if leaseErr != nil || !errors.Is(revertErr, cluster.ErrConflict) {
						t.Fatalf("with a lease after %v, the revert returns %v and the lease %v", delay, revertErr, leaseErr)
					}
				}
			}, smallestBudget)
		})
	}
}
