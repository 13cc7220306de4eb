package nemesis_test

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// Each fault hits node b and is undone after 275 ms, between two transfers. An idle cluster makes no
// change until the end.
func TestMembershipFaultSteps(t *testing.T) {
	for _, test := range []struct {
		name                string
		idle                bool
		steps, effect, last string
	}{
		{"transfers", false, "lead b; lead c; lead b; lead c; lead c; lead a", "6 transfers", ""},
		{"transfers", true, "", "", ""},
		{"demotion", false, "demote b; promote b", "demoted", ""},
		{"demotion", true, "", "", ""},
		{"replacement", false, "dismiss b; remove b; join b; promote b", "replaced", ""},
		{"replacement", true, "dismiss b", "", "; remove b; join b; promote b"},
		{"growth", false, "join d; join e; promote d; promote e; dismiss d; remove d; kill d; dismiss e; remove e; kill e", "2 promoted", ""},
		{"growth", true, "join d; join e; dismiss d; dismiss e", "", "; dismiss d; remove d; kill d; dismiss e; remove e; kill e"},
		{"no-shows", false, "add y 127.0.0.1:1; add z 127.0.0.1:2; kill b; start b; remove y; remove z", "2 never started", ""},
		{"no-shows", true, "kill b; start b", "", "; remove y; remove z"},
		{"move", false, "kill b; move b; start b", "moved", ""},
		{"move-all", false, "kill a; kill b; kill c; move a; move b; move c; start a; start b; start c", "moved", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachines()
				m.idle.Store(test.idle)
				chosen, err := nemesis.Choose(nemesis.OfMembers(m), []string{test.name})
				if err != nil {
					t.Fatal(err)
				}
				fault, target := chosen[0], nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(1, 2))}
				if _, err := fault.Start(target); err != nil {
					t.Fatal(err)
				}
				time.Sleep(275 * time.Millisecond)
				effect, err := fault.Stop(target)
				if err != nil || effect != test.effect || m.steps() != test.steps {
					t.Errorf("effect %q, error %v, steps %q, want %q and %q", effect, err, m.steps(), test.effect, test.steps)
				}
				m.idle.Store(false)
				if err := fault.Heal(); err != nil {
					t.Fatal(err)
				}
				if c, ok := fault.(nemesis.Completer); ok {
					if err := c.Complete(); err != nil {
						t.Fatal(err)
					}
				}
				if m.steps() != test.steps+test.last || m.faulty() > 0 {
					t.Errorf("%d nodes are faulty after %q, want %q", m.faulty(), m.steps(), test.steps+test.last)
				}
			})
		})
	}
}

// A cluster with fewer voters than nodes would stall when one voter's disk hangs.
func TestNextMembershipFaultPromotesLeftovers(t *testing.T) {
	for _, next := range []string{"demotion", "replacement", "growth"} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachines()
			faults, err := nemesis.Choose(nemesis.OfMembers(m), []string{"demotion", next})
			if err != nil {
				t.Fatal(err)
			}
			for i, node := range []string{"b", "c"} {
				target := nemesis.Target{Node: node, Random: rand.New(rand.NewPCG(1, 2))}
				if _, err := faults[i].Start(target); err != nil {
					t.Fatal(err)
				}
				m.idle.Store(i == 0)
				if _, err := faults[i].Stop(target); err != nil {
					t.Fatal(err)
				}
				m.idle.Store(false)
			}
			if m.faulty() > 0 {
				t.Errorf("after %s: %q", next, m.steps())
			}
		})
	}
}

// The cluster has no quorum when a demotion ends, and regains it before the next fault.
func TestLongFaultWaitsForPromotions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, hung := newMachines(), 0
		schedule := schedule(t, m, 1, func(function history.Function, _, _ string) {
			m.idle.Store(function == nemesis.DemotionName)
			if function == nemesis.LongHungDiskName+nemesis.EndSuffix {
				if hung++; m.faulty() > 0 {
					t.Errorf("a disk has hung after %q", m.steps())
				}
			}
		}, "kill")
		schedule.Faults = []nemesis.Nemesis{nemesis.NewLongHungDisk(m), nemesis.NewDemotion(m)}
		working, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		if err := schedule.Run(working); err != nil || hung == 0 || !strings.Contains(m.steps(), "demote") {
			t.Errorf("%d disks have hung, error %v: %q", hung, err, m.steps())
		}
	})
}

// This holds even if the cluster has had no quorum since the first demotion.
func TestScheduleCompletesMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines()
		schedule := schedule(t, m, 1, func(function history.Function, _, _ string) {
			if function == nemesis.DemotionName {
				m.idle.Store(true)
			}
		}, "kill")
		schedule.Faults = nemesis.OfMembers(m)
		schedule.Faults[0] = restoresQuorum{schedule.Faults[0], m}
		working, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := schedule.Run(working); err != nil || m.faulty() > 0 || !strings.Contains(m.steps(), "demote") {
			t.Errorf("%d nodes are faulty, error %v: %v", m.faulty(), err, m.log)
		}
	})
}

func TestInterruptedScheduleDoesNotWaitForQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines()
		m.idle.Store(true)
		schedule := schedule(t, m, 1, func(history.Function, string, string) {}, "kill")
		schedule.Faults, schedule.Interrupted = nemesis.OfMembers(m), func() bool { return true }
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		began := time.Now()
		if err := schedule.Run(ended); err != nil || time.Since(began) > 0 {
			t.Errorf("it ends after %v, with %v", time.Since(began), err)
		}
	})
}

// restoresQuorum is a fault whose healing restores the quorum.
type restoresQuorum struct {
	nemesis.Nemesis
	m *machines
}

func (s restoresQuorum) Heal() error {
	err := s.Nemesis.Heal()
	s.m.idle.Store(false)
	return err
}

// cuttable are machines whose victim stops when its files are truncated.
type cuttable struct{ *machines }

func (c cuttable) Victim() string      { return "d" }
func (c cuttable) Cut(id string) error { return c.Kill(id) }

func TestReadErrorsHitNonVoter(t *testing.T) {
	m := newMachines()
	fault := nemesis.NewReadErrors(cuttable{m})
	if _, err := fault.Start(nemesis.Target{Node: "b"}); err != nil {
		t.Fatal(err)
	}
	effect, err := fault.Stop(nemesis.Target{Node: "b"})
	if want := "join d; dismiss d; kill d; remove d"; err != nil || effect != "stopped" || m.steps() != want {
		t.Errorf("effect %q, error %v, steps %q, want %q", effect, err, m.steps(), want)
	}
}
