package fsm

import (
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// afterRestores returns a state at the given level that has recorded the origins of backups.
func afterRestores(level protocol.Level, backups ...Backup) State {
	d := State{Tree: tree.New(), Lives: tree.New(), Settings: tree.New(), Level: level}.draft()
	d.writeSetting(tree.Path{settingLevel}, tree.IntValue(int64(level)))
	for _, b := range backups {
		d.recordOrigin(b)
	}
	return State{Settings: d.settings}
}

func TestStateKeepsABoundedNumberOfOriginsFromLevel5(t *testing.T) {
	var backups []Backup
	for i := range uint64(100) {
		backups = append(backups, Backup{Cluster: "c", Taken: i})
	}
	for level, oldest := range map[protocol.Level]uint64{4: 99, 5: 99 - maxAncestors} {
		state := afterRestores(level, backups...)
		heir := afterRestores(5, Backup{Cluster: state.Descendant("heir")})
		for taken := range uint64(101) {
			if got := state.RestoredFrom("c", taken); got != (taken >= oldest && taken < 100) {
				t.Errorf("level %d: RestoredFrom(%d) is %v", level, taken, got)
			}
			if got := heir.RestoredFrom("c", taken); got != (taken >= max(oldest, 100-maxAncestors) && taken < 100) {
				t.Errorf("level %d: RestoredFrom(%d) of the descendant is %v", level, taken, got)
			}
		}
		if !heir.RestoredFrom("heir", 0) {
			t.Errorf("level %d: the descendant lacks its own origin", level)
		}
	}
	malformed := afterRestores(5, backups[0], Backup{Cluster: "x\x00abc"}, Backup{Cluster: "y\x00" + strings.Repeat("z", 17)})
	if !malformed.RestoredFrom("c", 0) || !malformed.RestoredFrom("x", 0) {
		t.Error("a malformed cluster name has displaced an origin")
	}
}
