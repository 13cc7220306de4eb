package nemesis_test

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// Each fault hits node b and is undone after 250 ms.
func TestFaultSteps(t *testing.T) {
	type deed struct{ detail, steps, effect string }
	const all = "dead a; dead b; dead c; kill a; kill b; kill c; sound a; sound b; sound c; start a; start b; start c"
	wants := map[string]deed{
		"kill":               {"", "kill b; start b", "killed"},
		"kill-all":           {"", "kill a; kill b; kill c; start a; start b; start c", "killed"},
		"pause":              {"", "pause b; resume b", "paused"},
		"long-pause":         {"", "pause b; resume b", "paused"},
		"starve":             {"", "pause b; resume b; pause b; resume b; pause b; resume b", "paused 3 times"},
		"restart":            {"", "end b; start b", "shut down gracefully"},
		"rolling-restart":    {"", "end a; open a; start a; end b; open b; start b; end c; open c; start c", "shut down gracefully"},
		"succession":         {"", "succeed b; open b", "processes overlapped"},
		"upgrade":            {"", "end b; upgrade b; open b; start b", "shut down gracefully"},
		"bit-flips":          {"79 bits in log", `kill b; log of b is ",\x11\xe9\x8d\x1b\xdcE\f"; b refuses; repair b; start b`, "refused to start"},
		"torn-tail":          {"log truncated to 5 of 8 bytes", `kill b; log of b is "abcde"; b refuses; repair b; start b`, "refused to start"},
		"lost-file":          {"log", "kill b; remove log of b; b refuses; repair b; start b", "refused to start"},
		"power-cut":          {"", "dead b; kill b; sound b; start b", "killed"},
		"power-cut-all":      {"", all, "killed"},
		"dead-disk":          {"", "dead b; kill b; sound b; start b", "1 disk operations affected"},
		"full-disk":          {"", "full b; kill b; sound b; start b", "1 disk operations affected"},
		"failed-flushes":     {"on a,b,c", "failing a; failing b; failing c; " + all, "6 disk operations affected"},
		"slow-disk":          {"256ms", "slow b; sound b", "1 disk operations affected"},
		"hung-disk":          {"", "hung b; sound b", "1 disk operations affected"},
		"long-hung-disk":     {"", "hung b; sound b; kill b; start b", "1 disk operations affected"},
		"clock-jump-forward": {"17m4s", "{Wall:17m4s Leap:0s Rate:0 Late:0s} b; right b", "1 skewed clock reads"},
		"clock-jump-back":    {"17m4s", "{Wall:-17m4s Leap:0s Rate:0 Late:0s} b; right b", "1 skewed clock reads"},
		"clock-strobe":       {"17m4s", "{Wall:17m4s Leap:0s Rate:0 Late:0s} b; right b; {Wall:17m4s Leap:0s Rate:0 Late:0s} b; right b", "2 skewed clock reads"},
		"clock-drift":        {"-0.390", "{Wall:0s Leap:0s Rate:-0.39 Late:0s} b; right b", "1 skewed clock reads"},
		"clock-leap":         {"6.336s", "{Wall:0s Leap:6.336s Rate:0 Late:0s} b; right b", "1 skewed clock reads"},
	}
	for _, fault := range ofAll(newMachines()) {
		t.Run(fault.Name(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachines()
				fault := named(t, m, fault.Name())
				target := nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(1, 2))}
				detail, err := fault.Start(target)
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(250 * time.Millisecond)
				effect, err := fault.Stop(target)
				if err != nil {
					t.Fatal(err)
				}
				if got, want := (deed{detail, m.steps(), effect}), wants[fault.Name()]; got != want {
					t.Errorf("got  %q\nwant %q", got, want)
				}
			})
		})
	}
}

// named returns the nemesis of this name.
func named(t *testing.T, m *machines, name string) nemesis.Nemesis {
	t.Helper()
	faults, err := nemesis.Choose(ofAll(m), []string{name})
	if err != nil {
		t.Fatal(err)
	}
	return faults[0]
}

// The node is already down, and the disks are idle.
func TestIneffectiveFaultReportsNoEffect(t *testing.T) {
	for _, fault := range ofAll(newMachines()) {
		switch fault.Name() {
		case "bit-flips", "torn-tail", "lost-file":
			continue // these faults start the node on the damaged files
		}
		t.Run(fault.Name(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachines()
				m.idle.Store(true)
				fault := named(t, m, fault.Name())
				for _, id := range m.ids {
					m.down[id] = true
				}
				target := nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(1, 2))}
				if _, err := fault.Start(target); err != nil {
					t.Fatal(err)
				}
				if effect, err := fault.Stop(target); err != nil || effect != "" {
					t.Errorf("effect %q, error %v", effect, err)
				}
			})
		})
	}
}

// That is not a harness error. The checkers report why the node is down.
func TestRollingRestartStopsAtFailedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachines()
		m.damaged["b"] = true
		detail, err := named(t, m, "rolling-restart").Start(nemesis.Target{Node: "c"})
		const steps = "end a; open a; start a; end b; b refuses"
		if err != nil || detail != "b did not restart" || m.steps() != steps {
			t.Errorf("detail %q, error %v, steps %q, want %q", detail, err, m.steps(), steps)
		}
	})
}

func TestIdleNodeToleratesFullDisk(t *testing.T) {
	m := newMachines()
	m.idle.Store(true)
	fault, target := named(t, m, "full-disk"), nemesis.Target{Node: "b"}
	if _, err := fault.Start(target); err != nil {
		t.Fatal(err)
	}
	if effect, err := fault.Stop(target); err != nil || effect != "tolerated" || m.faulty() > 0 {
		t.Errorf("effect %q, error %v, %d nodes are faulty", effect, err, m.faulty())
	}
}

func TestToleratedDamageStays(t *testing.T) {
	for _, name := range []string{"bit-flips", "torn-tail", "lost-file"} {
		t.Run(name, func(t *testing.T) {
			m := newMachines()
			m.blind = true
			fault := named(t, m, name)
			target := nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(1, 2))}
			if _, err := fault.Start(target); err != nil {
				t.Fatal(err)
			}
			if effect, err := fault.Stop(target); err != nil || effect != "tolerated" || m.faulty() > 0 {
				t.Errorf("effect %q, error %v, %d nodes are faulty", effect, err, m.faulty())
			}
		})
	}
}

func TestDamageToEmptyFileHasNoEffect(t *testing.T) {
	for _, name := range []string{"bit-flips", "torn-tail"} {
		t.Run(name, func(t *testing.T) {
			m := newMachines()
			m.blind, m.files = true, nil
			fault := named(t, m, name)
			target := nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(1, 2))}
			if _, err := fault.Start(target); err != nil {
				t.Fatal(err)
			}
			if effect, err := fault.Stop(target); err != nil || effect != "" {
				t.Errorf("effect %q of a damage to an empty file, error %v", effect, err)
			}
		})
	}
}

func TestUnsupportedFaultsAreUnavailable(t *testing.T) {
	m := newMachines()
	m.unable = errBroken
	for _, fault := range ofAll(m) {
		_, err := nemesis.Choose([]nemesis.Nemesis{fault}, []string{fault.Name()})
		switch fault.Name() {
		case "kill", "kill-all":
			if err != nil {
				t.Errorf("%s: %v, and it is available everywhere", fault.Name(), err)
			}
		default:
			if !errors.Is(err, errBroken) {
				t.Errorf("%s: got %v, want %v", fault.Name(), err, errBroken)
			}
		}
	}
}

func TestFaultDurations(t *testing.T) {
	for _, fault := range ofAll(newMachines()) {
		least, most := fault.Lasts(time.Second)
		if least < 0 || most < least || most > 40*time.Second {
			t.Errorf("%s lasts from %v to %v", fault.Name(), least, most)
		}
	}
	// A node's disk timeout is 20 s.
	for _, period := range []time.Duration{time.Second, 8 * time.Second, time.Minute} {
		if least, most := named(t, newMachines(), "hung-disk").Lasts(period); most >= 20*time.Second || least > most {
			t.Errorf("with a fault each %v a disk hangs for %v to %v", period, least, most)
		}
	}
	if least, _ := named(t, newMachines(), "long-hung-disk").Lasts(time.Second); least <= 20*time.Second {
		t.Errorf("a disk hangs for %v", least)
	}
}

func TestLoneRestartStartsTheTargetFirst(t *testing.T) {
	m := newMachines()
	fault, target := nemesis.NewLoneRestart(m), nemesis.Target{Node: "b"}
	_, started := fault.Start(target)
	if got, want := m.steps(), "kill a; kill b; kill c; start b"; got != want {
		t.Errorf("steps %q, want %q", got, want)
	}
	_, stopped := fault.Stop(target)
	if err := errors.Join(started, stopped); err != nil || !m.Running("a") || !m.Running("c") {
		t.Errorf("after the fault: %q, %v", m.steps(), err)
	}
}

func TestUpgradeSometimesDowngradesAndFinishesUpgraded(t *testing.T) {
	m := newMachines()
	upgrade := named(t, m, "upgrade")
	details := map[string]int{}
	for seed := range uint64(40) {
		detail, err := upgrade.Start(nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(seed, 0))})
		if err != nil {
			t.Fatal(err)
		}
		if m.former["b"] != (detail == "downgrade") {
			t.Fatalf("%q, and the node has the older program: %v", detail, m.former["b"])
		}
		details[detail]++
	}
	if details["downgrade"] < 4 || details[""] < 20 {
		t.Errorf("details %v", details)
	}
	if err := upgrade.Heal(); err != nil || m.former["a"] || m.former["b"] || m.former["c"] {
		t.Errorf("error %v, the older program is on %v", err, m.former)
	}
}

func TestLastNodeIsUpgradedLate(t *testing.T) {
	m := newMachines()
	upgrade := named(t, m, "upgrade")
	for hits, node := range []string{"a", "b", "c", "c", "c"} {
		if !m.former[node] {
			t.Fatalf("%s has the newer program after %d faults", node, hits)
		}
		if _, err := upgrade.Start(nemesis.Target{Node: node, Random: rand.New(rand.NewPCG(1, 0))}); err != nil {
			t.Fatal(err)
		}
	}
	if m.former["c"] {
		t.Error("the last node keeps the older program for good")
	}
}
