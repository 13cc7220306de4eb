// Package clustertest tests services that embed gstate. It runs real nodes inside
// the test process, on an in-memory network and in-memory disks and in virtual
// time, injects faults, and checks that no acknowledged write was lost.
//
// This function has a bug that a single-node test cannot find. A node that has not
// yet applied the user's deletion recreates the user:
//
//	func rename(ctx context.Context, node *cluster.Node, at tree.Path, name string) error {
//		if _, there := node.Tree().Get(at); !there {
//			return errors.New("no such user")
//		}
//		_, err := node.Set(ctx, at, user{name}) // should be node.Update
//		return err
//	}
//
// This test finds it in milliseconds:
//
//	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
//		ctx := t.Context()
//		leader, late := c.Node(c.Leader()), c.Node(c.Followers()[0])
//		leader.Insert(ctx, anna, user{"Anna"})
//		c.Converged()
//		c.Lag(c.Followers()[0], 300*time.Millisecond)
//		_, err := leader.Remove(ctx, anna)
//		c.Removed(anna, err)
//		rename(ctx, late, anna, "Annabel")
//		c.NothingLost() // users.anna: is {"name":"Annabel"}, want nothing
//	})
//
// The test runs in a [testing/synctest] bubble. It must not use real sockets, or
// channels and contexts created outside the bubble. Import this package only from
// tests, because it imports package testing.
//
// See docs/testing.md for the faults, HTTP services and the limits of the
// simulation.
package clustertest
