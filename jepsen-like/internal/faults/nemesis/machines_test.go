package nemesis_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/overlay/skew"
)

var errBroken = errors.New("broken")

// machines is a fake cluster that implements all interfaces of the faults and logs each call.
type machines struct {
	ids []string
	// mu guards what faults change from their own goroutines.
	mu sync.Mutex
	// down and paused are sets of nodes. damaged holds those that refuse to start.
	down, paused, damaged map[string]bool
	// disks holds the faulty disks.
	disks map[string]nemesis.Disk
	// skews holds the skewed clocks, and reads counts how often they were read.
	skews map[string]skew.Skew
	reads map[string]uint64
	// files is the initial content of each data directory.
	files map[string]string
	// former holds the nodes that run the older binary.
	former map[string]bool
	// removed holds the nodes that are not members, and voteless the non-voters.
	removed, voteless map[string]bool
	// log has a line for each change, with the time since the start.
	log      []string
	start    time.Time
	hindered uint64
	// broken makes every change fail. unable is the error for everything but kills. idle nodes use
	// neither disks nor clocks, and blind ones detect no damage.
	broken bool
	unable error
	idle   atomic.Bool
	blind  bool
}

func newMachines() *machines {
	return &machines{
		ids:   []string{"a", "b", "c"},
		start: time.Now(),
		down:  map[string]bool{}, paused: map[string]bool{}, damaged: map[string]bool{},
		removed: map[string]bool{"d": true, "e": true}, voteless: map[string]bool{},
		disks: map[string]nemesis.Disk{}, former: map[string]bool{"a": true, "b": true, "c": true},
		skews: map[string]skew.Skew{}, reads: map[string]uint64{},
		files: map[string]string{"log": "abcdefgh", "snapshots/1/state": "ijklmnop"},
	}
}

// ofAll returns all faults except the membership faults.
func ofAll(m *machines) []nemesis.Nemesis {
	return slices.Concat(nemesis.OfNodes(m), nemesis.OfServices(m), nemesis.OfFiles(m), nemesis.OfDisks(m), nemesis.OfReleases(m), nemesis.OfClocks(m))
}

// note adds a line to the log, unless the machines are broken.
func (m *machines) note(line string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.noteLocked(line)
}

func (m *machines) noteLocked(line string) error {
	if m.broken {
		return errBroken
	}
	m.log = append(m.log, fmt.Sprintf("%v %s", time.Since(m.start), line))
	return nil
}

func (m *machines) change(state map[string]bool, what, id string, to bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.broken {
		return errBroken
	}
	if state[id] == to {
		return nil
	}
	state[id] = to
	return m.noteLocked(what + " " + id)
}

func (m *machines) Running(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.down[id] && !m.paused[id]
}

func (m *machines) IDs() []string          { return m.ids }
func (m *machines) Kill(id string) error   { return m.change(m.down, "kill", id, true) }
func (m *machines) Start(id string) error  { return m.change(m.down, "start", id, false) }
func (m *machines) CanPause() error        { return m.unable }
func (m *machines) Pause(id string) error  { return m.change(m.paused, "pause", id, true) }
func (m *machines) Resume(id string) error { return m.change(m.paused, "resume", id, false) }

func (m *machines) CanEnd() error           { return m.unable }
func (m *machines) End(id string) error     { return m.change(m.down, "end", id, true) }
func (m *machines) Succeed(id string) error { return m.note("succeed " + id) }

func (m *machines) Open(id string) (opened bool, err error) {
	if m.damaged[id] && !m.blind {
		return false, m.note(id + " refuses")
	}
	m.damaged[id] = false
	return true, errors.Join(m.note("open "+id), m.Start(id))
}

func (m *machines) Lead(id string) error {
	if m.idle.Load() {
		return errBroken
	}
	return m.note("lead " + id)
}

func (m *machines) Promote(id string) error {
	if m.idle.Load() {
		return errBroken
	}
	return m.change(m.voteless, "promote", id, false)
}

func (m *machines) Demote(id string) error {
	if m.idle.Load() {
		return errBroken
	}
	return m.change(m.voteless, "demote", id, true)
}

func (m *machines) Remove(id string) error {
	if m.idle.Load() {
		return errBroken
	}
	return m.change(m.removed, "remove", id, true)
}

func (m *machines) CanJoin() error          { return m.unable }
func (m *machines) Dismiss(id string) error { return m.note("dismiss " + id) }
func (m *machines) Join(id string) error {
	m.mu.Lock()
	m.down[id], m.voteless[id] = false, true
	m.mu.Unlock()
	return m.change(m.removed, "join", id, false)
}

func (m *machines) Spares() []string     { return []string{"d", "e"} }
func (m *machines) Move(id string) error { return m.note("move " + id) }
func (m *machines) Add(id, address string) error {
	if m.idle.Load() {
		return errBroken
	}
	return m.note("add " + id + " " + address)
}

func (m *machines) CanUpgrade() error       { return m.unable }
func (m *machines) Upgraded(id string) bool { return !m.former[id] }
func (m *machines) Install(id string, upgraded bool) error {
	return m.change(m.former, map[bool]string{true: "upgrade", false: "downgrade"}[upgraded], id, !upgraded)
}

func (m *machines) SupportsDisk(nemesis.Disk) error { return m.unable }
func (m *machines) Hindered() uint64                { return m.hindered }

func (m *machines) SetDisk(id string, disk nemesis.Disk) error {
	if m.broken {
		return errBroken
	}
	if m.disks[id] == disk {
		return nil
	}
	if m.disks[id] = disk; disk == (nemesis.Disk{}) {
		return m.note("sound " + id)
	}
	if !m.idle.Load() {
		m.hindered++
	}
	return m.note(describe(disk) + " " + id)
}

func describe(disk nemesis.Disk) string {
	switch {
	case disk.Dead:
		return "dead"
	case disk.Full:
		return "full"
	case disk.Hung:
		return "hung"
	case disk.FailedFlushes:
		return "failing"
	}
	return "slow"
}

func (m *machines) CanShift() error { return m.unable }

func (m *machines) Looks(id string) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reads[id]
}

func (m *machines) SetClock(id string, to skew.Skew) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.broken {
		return errBroken
	}
	if m.skews[id] == to {
		return nil
	}
	if m.skews[id] = to; to == (skew.Skew{}) {
		return m.noteLocked("right " + id)
	}
	if !m.idle.Load() {
		m.reads[id]++
	}
	return m.noteLocked(fmt.Sprintf("%+v %s", to, id))
}

func (m *machines) CanDamage() error { return m.unable }

func (m *machines) Files(string) ([]string, error) { return []string{"log", "snapshots/1/state"}, nil }

func (m *machines) Damage(id, name string, change func([]byte) []byte) error {
	m.damaged[id] = true
	if change == nil {
		return m.note(fmt.Sprintf("remove %s of %s", name, id))
	}
	return m.note(fmt.Sprintf("%s of %s is %q", name, id, change([]byte(m.files[name]))))
}

func (m *machines) Repair(id string) error { return m.change(m.damaged, "repair", id, false) }

// faulty counts the faulty nodes and the spares that are members.
func (m *machines) faulty() int {
	n := 0
	for _, id := range m.ids {
		if !m.Running(id) || m.damaged[id] || m.removed[id] || m.voteless[id] || m.disks[id] != (nemesis.Disk{}) || m.skews[id] != (skew.Skew{}) {
			n++
		}
	}
	for _, id := range m.Spares() {
		if !m.removed[id] {
			n++
		}
	}
	return n
}

// steps returns the log without the times. It sorts consecutive starts, which may be concurrent.
func (m *machines) steps() string {
	var steps []string
	starts := 0
	for _, line := range m.log {
		_, step, _ := strings.Cut(line, " ")
		steps = append(steps, step)
		starts++
		if !strings.HasPrefix(step, "start ") {
			starts = 0
		}
		slices.Sort(steps[len(steps)-starts:])
	}
	return strings.Join(steps, "; ")
}
