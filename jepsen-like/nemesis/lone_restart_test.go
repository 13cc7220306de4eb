package nemesis_test

import (
	"errors"
	"testing"

	"example.com/gstate/jepsen-like/nemesis"
)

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
