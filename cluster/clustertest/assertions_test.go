package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestNothingLost(t *testing.T) {
	type clusterTest = func(t testing.TB, c *clustertest.Cluster)
	write := func(t testing.TB, c *clustertest.Cluster, ops ...cluster.Op) {
		if _, err := c.Node("b").Apply(t.Context(), ops...); err != nil {
			t.Fatalf("%v", err)
		}
	}
	anton := tree.Path{"users", "anton"}
	for _, test := range []struct {
		name string
		test clusterTest
		want string // expected failure text, or empty for none
	}{
		{"what was acknowledged is there", func(t testing.TB, c *clustertest.Cluster) {
			write(t, c, cluster.Insert(anna, user{"Anna"}))
			c.Wrote(anna, user{"Anna"}, nil)
		}, ""},
		{"it never came", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, user{"Anna"}, nil)
		}, `users.anna.name: is missing, want "Anna"`},
		{"another value is there", func(t testing.TB, c *clustertest.Cluster) {
			write(t, c, cluster.Insert(anna, user{"Annabel"}))
			c.Wrote(anna, user{"Anna"}, nil)
		}, `users.anna.name: is "Annabel", want "Anna"`},
		{"the last one counts", func(t testing.TB, c *clustertest.Cluster) {
			write(t, c, cluster.Insert(anna, user{"Annabel"}))
			c.Wrote(anna, user{"Anna"}, nil)
			c.Wrote(anna.Child("name"), "Annabel", nil)
		}, ""},
		{"other fields may come", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, user{"Anna"}, nil)
			write(t, c, cluster.Insert(anna, map[string]any{"name": "Anna", "age": 41}))
		}, ""},
		{"what was removed is back", func(t testing.TB, c *clustertest.Cluster) {
			c.Removed(anna, nil)
			write(t, c, cluster.Insert(anna, user{"Anna"}))
		}, `users.anna: is {"name":"Anna"}, want nothing`},
		{"a removal takes what was acknowledged beneath", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, user{"Anna"}, nil)
			c.Removed(tree.Path{"users"}, nil)
		}, ""},
		{"after a removal an item may come again", func(t testing.TB, c *clustertest.Cluster) {
			c.Removed(tree.Path{"users"}, nil)
			write(t, c, cluster.Insert(anna, user{"Anna"}))
			c.Wrote(anna, user{"Anna"}, nil)
		}, ""},
		{"all are named", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, user{"Anna"}, nil)
			c.Wrote(anton, user{"Anton"}, nil)
		}, "2 of 2 acknowledged writes"},
		{"an empty object", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, struct{}{}, nil)
		}, "users.anna: is missing, want {}"},
		{"a write that was refused", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, user{"Anna"}, cluster.ErrExists)
			c.Removed(anton, cluster.ErrNotFound)
			write(t, c, cluster.Insert(anton, user{"Anton"}))
		}, ""},
		{"a write of unknown outcome has come", func(t testing.TB, c *clustertest.Cluster) {
			write(t, c, cluster.Insert(anna, user{"Annabel"}))
			c.Wrote(anna, user{"Anna"}, nil)
			c.Wrote(anna, user{"Annabel"}, cluster.ErrOutcomeUnknown)
		}, ""},
		{"a removal of unknown outcome has come", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, user{"Anna"}, nil)
			c.Removed(anna, cluster.ErrOutcomeUnknown)
		}, ""},
		{"a write of unknown outcome is no excuse for another value", func(t testing.TB, c *clustertest.Cluster) {
			write(t, c, cluster.Insert(anna, user{"Hanna"}))
			c.Wrote(anna, user{"Anna"}, nil)
			c.Wrote(anna, user{"Annabel"}, cluster.ErrOutcomeUnknown)
		}, `users.anna.name: is "Hanna", want "Anna"`},
		{"no value", func(t testing.TB, c *clustertest.Cluster) {
			c.Wrote(anna, make(chan int), nil)
		}, "value for users.anna: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := outcome(t, func(t testing.TB, c *clustertest.Cluster) {
				test.test(t, c)
				c.NothingLost()
			})
			if test.want != "" {
				got.wantFailure(t, test.want)
			} else if got.Failed() {
				t.Errorf("it failed: %q", got.failures)
			}
		})
	}
}

// TestConvergedDetectsDivergence treats three single-node clusters as one cluster.
func TestConvergedDetectsDivergence(t *testing.T) {
	outcome(t, func(t testing.TB, c *clustertest.Cluster) {
		for i, id := range c.IDs() {
			set(t, c.Node(id), i)
		}
		c.Converged()
	}, alone).wantFailure(t, "the nodes differ at revision 1: at x")
}

func TestConvergedDetectsALaggingNode(t *testing.T) {
	outcome(t, func(t testing.TB, c *clustertest.Cluster) {
		c.Partition("b")
		set(t, c.Node(c.Leader()), 1)
		c.Converged()
	}).wantFailure(t, "the nodes did not converge: b, at revision 0: ")
}

// TestFailureReport checks the contents of the failure report.
func TestFailureReport(t *testing.T) {
	t.Setenv(clustertest.SeedVariable, "7")
	var leader string
	failed := outcome(t, func(t testing.TB, c *clustertest.Cluster) {
		leader = c.Leader()
		c.Pause(c.Followers()[0])
		c.Kill(c.Followers()[0])
		t.Errorf("the service is wrong")
	})
	report := strings.Join(failed.logged, "\n")
	for _, want := range []string{
		"CLUSTERTEST_SEED=7", leader + ": leader in term 2", ", paused\n", ": killed\n", "s paused ", "s killed ",
		"log tail of a:", "log tail of b:", "log tail of c:", "new leader: leader=" + leader,
	} {
		if !strings.Contains(report, want) {
			t.Errorf("%q is missing from\n%s", want, report)
		}
	}
}

func TestPassingTestLogsNothing(t *testing.T) {
	if passed := outcome(t, func(testing.TB, *clustertest.Cluster) {}); passed.Failed() || len(passed.logged) > 0 {
		t.Errorf("it failed: %q, and logged: %q", passed.failures, passed.logged)
	}
}

func TestBlockedCallIsCancelledWithTheTest(t *testing.T) {
	tier.Slow(t)
	outcome(t, func(t testing.TB, c *clustertest.Cluster) {
		c.Advance(2 * clustertest.MaxWait)
		if t.Failed() {
			t.Errorf("Advance counts")
		}
		if _, err := c.Node("a").ReadAt(context.Background(), 99); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("the call ended with %v", err)
		}
	}, alone).wantFailure(t, "timed out after 30m0s")
}

// alone makes each node a single-node cluster, in which an hour of virtual time passes quickly.
func alone(cfg *cluster.Config) {
	cfg.Peers = []cluster.Peer{{ID: cfg.ID, Address: cfg.ID + ":7000"}}
	given := cfg.Tune
	cfg.Tune = func(e *cluster.Engine) {
		given(e)
		e.Config.HeartbeatTimeout, e.Config.ElectionTimeout, e.Config.LeaderLeaseTimeout = 10*time.Second, 10*time.Second, 10*time.Second
	}
}

func TestMisuseIsExplained(t *testing.T) {
	outside := &fakeTB{TB: t}
	outside.run(func() { clustertest.New(outside, 3) })
	outside.wantFailure(t, "use clustertest.Run")

	outcome(t, func(_ testing.TB, c *clustertest.Cluster) { c.Kill("d") }).wantFailure(t, `unknown node "d"; the nodes are a, b, c`)
	outcome(t, func(_ testing.TB, c *clustertest.Cluster) {
		c.Kill("a")
		c.Kill("b")
		c.Leader()
	}).wantFailure(t, "no leader with a quorum after 1m0s")
}
