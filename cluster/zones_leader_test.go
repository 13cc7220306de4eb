package cluster_test

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/tier"
)

// preferringZones runs a test in which a is the best leader, b the second best, and c leads.
func preferringZones(t *testing.T, tune func(*cluster.Config), test func(t *testing.T, v *virtual)) {
	inVirtualTime(t, 3, func(cfg *cluster.Config) { tune(cfg); inZones("west east north")(cfg) }, func(t *testing.T, v *virtual) {
		v.leadBy("c")
		v.mustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "west,east"}))
		test(t, v)
	})
}

// mustBeLedAfter checks which leader c knows after d.
func (v *virtual) mustBeLedAfter(d time.Duration, want string) {
	v.t.Helper()
	time.Sleep(d)
	if got, _ := v.nodes["c"].Leader(); got != want {
		v.t.Errorf("after %v the leader is %q, want %s", d, got, want)
	}
}

func TestLeadershipFollowsTheLeaderZones(t *testing.T) {
	preferringZones(t, withToken, func(t *testing.T, v *virtual) {
		v.mustBeLedAfter(20*time.Second, "a")
		for _, wait := range []time.Duration{30 * time.Second, time.Minute} {
			v.net.Isolate("a")
			v.mustBeLedAfter(30*time.Second, "b")
			v.net.HealAll()
			v.mustBeLedAfter(wait, "a")
		}
	})
}

func TestLeaderThatShutsDownHandsOverToTheBestZone(t *testing.T) {
	preferringZones(t, withToken, func(t *testing.T, v *virtual) {
		v.net.Delay("a", "b", 10*time.Millisecond) // c responds first
		v.mustBeLedAfter(22*time.Second, "a")      // a has watched b for only a few seconds
		v.stop("a")
		v.mustBeLedAfter(time.Second, "b")
	})
}

func TestLeadershipStaysAwayFromAnUnstableZone(t *testing.T) {
	preferringZones(t, withToken, func(t *testing.T, v *virtual) {
		v.mustBeLedAfter(20*time.Second, "a")
		for _, want := range []string{"a", "b", "b", "b"} {
			v.net.Isolate("a")
			time.Sleep(8 * time.Second)
			v.net.HealAll()
			v.mustBeLedAfter(38*time.Second, want)
		}
		v.mustBeLedAfter(20*time.Second, "a")
	})
}

func TestPreferredZoneLeadsAgainAfterASpareReplacedItsVoter(t *testing.T) {
	for _, spare := range []string{"south", "east", "-"} {
		t.Run(spare, func(t *testing.T) {
			inVirtualTime(t, 3, inZones("west east north "+spare), func(t *testing.T, v *virtual) {
				v.leadBy("a")
				v.mustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "west"}))
				v.joined("d")
				v.net.Isolate("a")
				if time.Sleep(40 * time.Second); suffrage(v.nodes["c"]) != "a b* c* d*" {
					t.Fatalf("during the outage, the members are %s", suffrage(v.nodes["c"]))
				}
				v.net.HealAll()
				v.mustBeLedAfter(80*time.Second, "a")
				if members := suffrage(v.nodes["c"]); strings.Count(members, "*") != 3 {
					t.Errorf("the members are %s", members)
				}
			})
		})
	}
}

func TestPreferenceCostsNoAvailability(t *testing.T) {
	for _, fault := range []string{"hung disk", "cannot reach a member"} {
		t.Run(fault, func(t *testing.T) {
			tune, disks := onFailingDisks()
			preferringZones(t, tune, func(t *testing.T, v *virtual) {
				want := "c"
				if fault == "hung disk" {
					want = "b"
					defer v.hangDisk(disks["a"])()
				} else {
					v.net.Cut("a", "b")
					v.net.Cut("b", "a")
				}
				for i := range 100 {
					if _, err := v.nodes["b"].Set(within(t, 200*time.Millisecond), path("n"), i); err != nil {
						t.Fatalf("write %d: %v", i, err)
					}
					time.Sleep(500 * time.Millisecond)
				}
				v.mustBeLedAfter(0, want)
			})
		})
	}
}

func TestManualTransferOverridesTheLeaderZones(t *testing.T) {
	preferringZones(t, withToken, func(t *testing.T, v *virtual) {
		transfer := func(through string) {
			if err := v.nodes[through].TransferLeadership(within(t, time.Minute), "c"); err != nil {
				t.Fatal(err)
			}
		}
		v.mustBeLedAfter(20*time.Second, "a")
		transfer("b")
		v.mustBeLedAfter(30*time.Second, "c")
		v.mustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "east"}))
		v.mustBeLedAfter(2*time.Second, "b")
		transfer("b")
		v.mustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "east"})) // as a service may at each start
		v.mustBeLedAfter(20*time.Second, "c")
		v.mustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: cluster.NoLeaderZones}))
		v.mustApply("c", cluster.SetSettings(cluster.Settings{LeaderZones: "east"}))
		v.mustBeLedAfter(2*time.Second, "b")
		if tier.Pick(false, true) {
			transfer("b")
			v.mustBeLedAfter(cluster.ManualLeaderTime-5*time.Second, "c")
			v.mustBeLedAfter(10*time.Second, "b")
		}
	})
}
