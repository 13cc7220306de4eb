package members

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// preferringZones runs a test in which a is the best leader, b the second best, and c leads.
func preferringZones(t *testing.T, tune func(*cluster.Config), test func(t *testing.T, v *testcluster.Virtual)) {
	testcluster.Run(t, 3, func(cfg *cluster.Config) { tune(cfg); scenarios.InZones("west east north")(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("c")
		v.MustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "west,east"}))
		test(t, v)
	})
}

// mustBeLedAfter checks which leader c knows after d.
func mustBeLedAfter(v *testcluster.Virtual, d time.Duration, want string) {
	v.T.Helper()
	time.Sleep(d)
	if got, _ := v.Nodes["c"].Leader(); got != want {
		v.T.Errorf("after %v the leader is %q, want %s", d, got, want)
	}
}

func TestLeadershipFollowsTheLeaderZones(t *testing.T) {
	tier.Long(t)
	preferringZones(t, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		mustBeLedAfter(v, 20*time.Second, "a")
		for _, wait := range []time.Duration{30 * time.Second, time.Minute} {
			v.Net.Isolate("a")
			mustBeLedAfter(v, 30*time.Second, "b")
			v.Net.HealAll()
			mustBeLedAfter(v, wait, "a")
		}
	})
}

func TestLeaderThatShutsDownHandsOverToTheBestZone(t *testing.T) {
	preferringZones(t, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Net.Delay("a", "b", 10*time.Millisecond) // c responds first
		mustBeLedAfter(v, 22*time.Second, "a")     // a has watched b for only a few seconds
		v.Stop("a")
		mustBeLedAfter(v, time.Second, "b")
	})
}

func TestLeadershipStaysAwayFromAnUnstableZone(t *testing.T) {
	preferringZones(t, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		mustBeLedAfter(v, 20*time.Second, "a")
		for _, want := range []string{"a", "b", "b", "b"} {
			v.Net.Isolate("a")
			time.Sleep(8 * time.Second)
			v.Net.HealAll()
			mustBeLedAfter(v, 38*time.Second, want)
		}
		mustBeLedAfter(v, 20*time.Second, "a")
	})
}

func TestPreferredZoneLeadsAgainAfterASpareReplacedItsVoter(t *testing.T) {
	for _, spare := range []string{"south", "east", "-"} {
		t.Run(spare, func(t *testing.T) {
			if spare != "south" {
				tier.Slow(t)
			}
			testcluster.Run(t, 3, scenarios.InZones("west east north "+spare), func(t *testing.T, v *testcluster.Virtual) {
				v.LeadBy("a")
				v.MustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "west"}))
				v.Joined("d")
				v.Net.Isolate("a")
				if time.Sleep(40 * time.Second); testcluster.Suffrage(v.Nodes["c"]) != "a b* c* d*" {
					t.Fatalf("during the outage, the members are %s", testcluster.Suffrage(v.Nodes["c"]))
				}
				v.Net.HealAll()
				mustBeLedAfter(v, 80*time.Second, "a")
				if members := testcluster.Suffrage(v.Nodes["c"]); strings.Count(members, "*") != 3 {
					t.Errorf("the members are %s", members)
				}
			})
		})
	}
}

func TestPreferenceCostsNoAvailability(t *testing.T) {
	for _, fault := range []string{"hung disk", "cannot reach a member"} {
		t.Run(fault, func(t *testing.T) {
			tune, disks := scenarios.OnFailingDisks()
			preferringZones(t, tune, func(t *testing.T, v *testcluster.Virtual) {
				want := "c"
				if fault == "hung disk" {
					want = "b"
					defer scenarios.HangDisk(v, disks["a"])()
				} else {
					v.Net.Cut("a", "b")
					v.Net.Cut("b", "a")
				}
				for i := range 100 {
					if _, err := v.Nodes["b"].Set(testcluster.Within(t, 200*time.Millisecond), tree.Path{"n"}, i); err != nil {
						t.Fatalf("write %d: %v", i, err)
					}
					time.Sleep(500 * time.Millisecond)
				}
				mustBeLedAfter(v, 0, want)
			})
		})
	}
}

func TestManualTransferOverridesTheLeaderZones(t *testing.T) {
	preferringZones(t, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		transfer := func(through string) {
			if err := v.Nodes[through].TransferLeadership(testcluster.Within(t, time.Minute), "c"); err != nil {
				t.Fatal(err)
			}
		}
		mustBeLedAfter(v, 20*time.Second, "a")
		transfer("b")
		mustBeLedAfter(v, 30*time.Second, "c")
		v.MustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "east"}))
		mustBeLedAfter(v, 2*time.Second, "b")
		transfer("b")
		v.MustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "east"})) // as a service may at each start
		mustBeLedAfter(v, 20*time.Second, "c")
		v.MustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: cluster.NoLeaderZones}))
		v.MustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "east"}))
		mustBeLedAfter(v, 2*time.Second, "b")
		if tier.Pick(false, true) {
			transfer("b")
			mustBeLedAfter(v, cluster.ManualLeaderTime-5*time.Second, "c")
			mustBeLedAfter(v, 10*time.Second, "b")
		}
	})
}
