package writes

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// indeterminateWrite makes a write on a follower that times out during the fault, and returns the write's ID.
func indeterminateWrite(t *testing.T, node *cluster.Node, fault func()) cluster.WriteID {
	t.Helper()
	if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
		t.Fatal(err)
	}
	fault()
	_, err := node.Apply(testcluster.Within(t, 500*time.Millisecond), cluster.Add(tree.Path{"n"}, 1))
	unknown, ok := errors.AsType[*cluster.UnknownOutcome](err)
	if !ok || !errors.Is(err, cluster.ErrOutcomeUnknown) || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%v, want an unknown outcome and the deadline", err)
	}
	return unknown.ID
}

// TestOutcomeOfAWriteWhoseAnswerWasLost calls Outcome on the writing node and on another, during
// and after the fault, for a write that was applied and for one that never arrived.
func TestOutcomeOfAWriteWhoseAnswerWasLost(t *testing.T) {
	faults := map[string]struct {
		fault   func(net *memnet.Network, leader, follower string)
		applied bool
	}{
		"the answer does not come back": {func(net *memnet.Network, leader, follower string) { net.Hold(leader, follower) }, true},
		"the request does not arrive":   {func(net *memnet.Network, leader, follower string) { net.Hold(follower, leader) }, false},
	}
	for name, c := range faults {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				leader, follower := v.Leader(), v.Follower()
				node, other := v.Nodes[follower], v.Nodes[leader]
				id := indeterminateWrite(t, node, func() { c.fault(v.Net, leader, follower) })
				check := func(where string, asked *cluster.Node) {
					t.Helper()
					result, err := asked.Outcome(testcluster.Within(t, time.Minute), id)
					switch {
					case c.applied && (err != nil || result.Revision != 2 || result.Value(0).Int() != 2):
						t.Errorf("asked on %s: %+v, %v, and it was applied", where, result, err)
					case !c.applied && (!errors.Is(err, cluster.ErrGivenUp) || errors.Is(err, cluster.ErrOutcomeUnknown)):
						t.Errorf("asked on %s: %+v, %v, want ErrGivenUp", where, result, err)
					}
				}
				check("another instance", other)
				if _, err := node.Outcome(testcluster.Within(t, 100*time.Millisecond), id); !errors.Is(err, cluster.ErrOutcomeUnknown) {
					t.Errorf("before anything is healed: %v", err)
				}
				v.Net.HealAll()
				check("its instance", node)
				check("its instance, again", node)
				v.Converged()
				if n, _ := node.Tree().Get(tree.Path{"n"}); (n.Value().Int() == 2) != c.applied {
					t.Errorf("there is %v", n.Value())
				}
			})
		})
	}
}

// TestOutcomeIsKnownWhenTheInstanceIsGone checks that any node can resolve a write by its ID.
func TestOutcomeIsKnownWhenTheInstanceIsGone(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Leader(), v.Follower()
		id := indeterminateWrite(t, v.Nodes[follower], func() { v.Net.Hold(leader, follower) })
		v.Net.HealAll()
		v.Net.Isolate(follower)
		if result, err := v.Nodes[leader].Outcome(testcluster.Within(t, time.Minute), id); err != nil || result.Value(0).Int() != 2 {
			t.Errorf("asked while it is cut off: %+v, %v", result, err)
		}
		v.Net.HealAll()
		v.Stop(follower)
		if result, err := v.Nodes[leader].Outcome(testcluster.Within(t, time.Minute), id); err != nil || result.Value(0).Int() != 2 {
			t.Errorf("asked when it is gone: %+v, %v", result, err)
		}
	})
}

func TestOutcomeThatCannotBeResolved(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		for range 3 {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Add(tree.Path{"n"}, 1)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := node.Outcome(testcluster.Within(t, time.Minute), cluster.WriteID{Session: 7, Sequence: 1}); !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("of a session that never was: %v", err)
		}
		if _, err := node.Outcome(testcluster.Within(t, time.Minute), cluster.WriteID{}); !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("of no session: %v", err)
		}
	})
}

func TestWriteIDText(t *testing.T) {
	id := cluster.WriteID{Session: 2048, Sequence: 17}
	if got, err := cluster.ParseWriteID(id.String()); err != nil || got != id {
		t.Errorf("%v is read as %v, %v", id, got, err)
	}
	for _, text := range []string{"", "1", "1-", "-1", "01-1", "1-1-1", " 1-1", "+1-1", "1-18446744073709551616"} {
		if id, err := cluster.ParseWriteID(text); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("%q is read as %v, %v", text, id, err)
		}
	}
}

// TestOutcomeEndsWithTheNode calls Outcome on the leader and on followers, before and after Close.
func TestOutcomeEndsWithTheNode(t *testing.T) {
	for _, leads := range []bool{true, false} {
		t.Run(fmt.Sprint("it leads: ", leads), func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				id := v.Follower()
				if leads {
					id = v.Leader()
				}
				node := v.Nodes[id]
				if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
					t.Fatal(err)
				}
				v.Net.Isolate(id)
				ask := func(ended chan error) {
					_, err := node.Outcome(context.Background(), cluster.WriteID{Session: 3072, Sequence: 1})
					ended <- err
				}
				before, after := make(chan error, 1), make(chan error, 1)
				go ask(before)
				time.Sleep(10 * time.Millisecond)
				node.Close()
				go ask(after)
				for _, ended := range []chan error{before, after} {
					select {
					case err := <-ended:
						if !errors.Is(err, cluster.ErrOutcomeUnknown) || !errors.Is(err, cluster.ErrClosed) {
							t.Errorf("it ended with %v", err)
						}
					case <-time.After(time.Hour):
						t.Fatal("it waits for a node that is closed")
					}
				}
				v.Net.HealAll()
			})
		})
	}
}

// TestOutcomeBelowTheSessionFloorIsUnknown checks that a write below its session's floor has
// an unknown outcome.
func TestOutcomeBelowTheSessionFloorIsUnknown(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Leader(), v.Follower()
		id := indeterminateWrite(t, v.Nodes[follower], func() { v.Net.Hold(leader, follower) })
		v.Net.HealAll()
		if _, err := v.Nodes[follower].Outcome(testcluster.Within(t, time.Minute), id); err != nil {
			t.Fatal(err)
		}
		for i := range 3 { // these raise the floor above the write
			if _, err := v.Nodes[follower].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i); err != nil {
				t.Fatal(err)
			}
		}
		if result, err := v.Nodes[leader].Outcome(testcluster.Within(t, time.Minute), id); !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("%+v, %v", result, err)
		}
	})
}

// TestOutcomeCanBeReadAtOnce checks that the node that called Outcome can read the write
// immediately.
func TestOutcomeCanBeReadAtOnce(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Leader(), v.Follower()
		id := indeterminateWrite(t, v.Nodes[leader], func() {
			for _, peer := range v.Peers {
				if peer.ID != leader {
					v.Net.Hold(peer.ID, leader)
				}
			}
		})
		v.Net.HealAll()
		v.Net.Delay(leader, follower, 50*time.Millisecond)
		result, err := v.Nodes[follower].Outcome(testcluster.Within(t, time.Minute), id)
		if err == nil && v.Nodes[follower].Tree().Revision() < result.Revision {
			t.Errorf("revision %d is the outcome, and %d is here", result.Revision, v.Nodes[follower].Tree().Revision())
		}
		if err != nil && !errors.Is(err, cluster.ErrGivenUp) {
			t.Error(err)
		}
	})
}
