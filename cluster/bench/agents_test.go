package main

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/bench/system"
)

func TestFleetIsMeasuredForGstateAndEtcd(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	dir := t.TempDir()
	var out bytes.Buffer
	args := "-rounds 1 -time 200ms -agents 90 -agent-records 3 -rate 100 -experiments fleet -systems gstate,etcd -out " + dir
	if err := run(t.Context(), strings.Fields(args), &out); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	r, err := load(filepath.Join(dir, resultsName))
	if err != nil || len(r.Series) != 9 {
		t.Fatalf("%d figures and error %v, want 9:\n%s", len(r.Series), err, out.String())
	}
	for _, s := range r.Series {
		for _, name := range r.Systems {
			// The memory of so few agents is within the noise, and there should be no election.
			if value, known := s.median(name); !known || value <= 0 && s.Unit != "kB" && s.Unit != "terms" {
				t.Errorf("%s is %v for %s", s.Name, value, name)
			}
		}
	}
}

func TestWrongCopyFailsTheFleet(t *testing.T) {
	own, foreign := system.App{Name: "a", Agent: agentName(0), Issued: 2}, system.App{Name: "b", Agent: agentName(1)}
	stale := own
	stale.Issued--
	for name, apps := range map[string][]system.App{"equal": {own}, "ended": {own}, "missing": nil, "stale": {stale}, "surplus": {own, foreign}} {
		synctest.Test(t, func(t *testing.T) {
			a := newAgent()
			if a.Receive(apps, true); name == "ended" {
				a.end(errors.New("the watch has ended"))
			}
			w := &Worker{agents: []*agent{a}}
			if err := w.CheckCopies([]system.App{own, foreign}, nil); (err == nil) != (name == "equal") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAgentHasResumedOnlyWithAWriteFromAfterTheOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, lost := newAgent(), time.Now()
		a.Receive(nil, true)
		for _, issued := range []time.Duration{-time.Millisecond, time.Millisecond, time.Second} {
			time.Sleep(time.Second)
			a.Receive([]system.App{{Issued: lost.Add(issued).UnixMicro()}}, false)
		}
		var resumed time.Time
		if err := (&Worker{agents: []*agent{a}}).AwaitResumed(Outage{[]int{0}, lost}, &resumed); err != nil || resumed.Sub(lost) != 2*time.Second {
			t.Errorf("resumed after %v with error %v, want 2s", resumed.Sub(lost), err)
		}
	})
}
