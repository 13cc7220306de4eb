package disasters

import (
	"fmt"
	"slices"
	"sort"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// realState is the guarantee that a jump in the revisions invents no state.
const realState = "the state after a recovery or restore is one that a cluster had"

// committedLog is the name for which raftcheck.Checker.Log returns the committed entries.
const committedLog = ""

// timeline has a cluster's tree after each change, beginning with the empty one. Its revisions may jump.
type timeline []*tree.Tree

// replayLog applies a log one command at a time.
func replayLog(logs []*raft.Log) (timeline, error) {
	machine := fsm.New(nil)
	past := timeline{machine.State().Tree}
	for _, entry := range logs {
		for _, log := range world.SplitEntry(entry) {
			machine.Apply(log)
			if state := machine.State(); state.Err != nil {
				return nil, state.Err
			} else if state.Tree.Revision() != past.last() {
				past = append(past, state.Tree)
			}
		}
	}
	return past, nil
}

func (t timeline) last() uint64 { return t[len(t)-1].Revision() }

// at returns the tree that was current at a revision, or nil if the cluster had no data yet.
func (t timeline) at(revision uint64) *tree.Tree {
	if i := sort.Search(len(t), func(i int) bool { return t[i].Revision() > revision }); i > 1 {
		return t[i-1]
	}
	return nil
}

// eraOf returns the cluster that committed a revision, or nil.
func (d *disasters) eraOf(revision uint64) *era {
	for _, e := range d.mu.eras {
		if t := e.past.at(revision); t != nil && t.Revision() == revision {
			return e
		}
	}
	return nil
}

// treeAt returns the tree that a revision created, or nil.
func (d *disasters) treeAt(revision uint64) *tree.Tree {
	if e := d.eraOf(revision); e != nil {
		return e.past.at(revision)
	}
	return nil
}

// Check compares the responses, the backups and the first state of each cluster with the replayed logs.
func (d *disasters) Check() (findings []string, done int) {
	for _, e := range d.mu.eras {
		var err error
		if e.past, err = replayLog(e.safety.Log(committedLog)); err != nil {
			return []string{fmt.Sprintf("cannot replay the Raft log of %s: %v", e.origin, err)}, 0
		}
	}
	for i, e := range d.mu.eras[1:] {
		findings = append(findings, d.checkBeginning(e, d.mu.eras[i]))
	}
	for _, b := range d.store.backups() {
		if t := d.treeAt(b.Tree.Revision()); t == nil || !sameItems(t, b.Tree) {
			findings = append(findings, world.Violation(realState, "%v differs from the tree that was committed at that revision", b))
		}
	}
	for _, r := range d.mu.restores {
		if t := d.treeAt(r.revision); t == nil {
			findings = append(findings, world.Violation(realState, "the restore of %v returned revision %d, which no cluster committed", r.backup, r.revision))
		} else if problem := contentOf(withoutOrders(t), nil).differences(contentOf(withoutOrders(r.backup.Tree), nil)); problem != "" {
			findings = append(findings, world.Violation(realState, "after the restore of %v at revision %d, %s", r.backup, r.revision, problem))
		}
	}
	for _, w := range d.mu.requests {
		if w.first == nil {
			continue
		}
		if done++; w.revert != nil {
			findings = append(findings, d.checkRevert(w))
		}
	}
	for _, read := range d.mu.pastReads {
		findings = append(findings, read.check())
	}
	findings = slices.Concat(findings, d.checkIncrements(), d.checkFenced(), []string{d.checkIDs()})
	return slices.DeleteFunc(findings, func(finding string) bool { return finding == "" }), done + d.locks.Grants()
}

// checkBeginning describes what is wrong with the first state of a cluster that replaced another, or returns "".
func (d *disasters) checkBeginning(e, before *era) string {
	if len(e.past) < 2 {
		return world.Violation(realState, "%s committed nothing", e.origin)
	}
	first := e.past[1]
	switch {
	case e.survivor == "" && first.Revision() == 1:
		return world.Violation("an automatic restore never starts empty while backups exist", "%s accepted a write at revision 1; want it to restore %v first", e.origin, e.restorable)
	case first.Revision() <= before.past.last():
		return world.Violation(revisionsRise, "%s began at revision %d; want more than %d, the last one of the cluster before it", e.origin, first.Revision(), before.past.last())
	case e.survivor == "" && !slices.ContainsFunc(e.restorable, func(b savedBackup) bool { return sameData(first, b.Tree) }):
		return world.Violation(realState, "%s began with %.300s; want the content of one of %v", e.origin, first.Root().Value(), e.restorable)
	case e.survivor != "" && !d.wasLogged(first, e, before):
		return world.Violation(realState, "%s began with %.300s; want the state at revision %d, which that member had applied, or a later one in its log", e.origin, first.Root().Value(), e.applied)
	}
	return ""
}

// wasLogged reports whether the state of a recovered cluster is in a log of the cluster before it, and
// includes what the survivor had applied. A kill can interrupt the survivor's last write to its log, which
// only another member has then reported.
func (d *disasters) wasLogged(state *tree.Tree, e, before *era) bool {
	return slices.ContainsFunc(append([]string{e.survivor}, d.fleet.Others(e.survivor)...), func(id string) bool {
		past, _ := replayLog(before.safety.Log(id))
		return slices.ContainsFunc(past, func(t *tree.Tree) bool { return t.Revision() >= e.applied && sameData(t, state) })
	})
}
