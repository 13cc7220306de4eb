package watches

import (
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// gap is a node's report that it cannot get a part of the history.
type gap struct {
	of     string
	waited time.Duration
	// excused is set if the members that have the part may have been unreachable.
	excused bool
}

// gapSince describes a gap that a call has just reported. No disk is lost and nothing is
// compacted in these runs, so some member has each change. A node may give up on that member
// only during faults, and after three election timeouts.
func gapSince(w *world.World, asked time.Duration, of string) gap {
	waited := w.Clock() - asked
	return gap{of, waited, !w.Recovered && waited >= 3*w.Run.Heartbeat}
}

// Check compares the streams and the reads of the past with a replay of the log.
func (p *History) Check() (findings []string, done int) {
	moments, err := p.entries.replay()
	if err != nil {
		return []string{fmt.Sprintf("cannot replay the Raft log: %v", err)}, 0
	}
	findings, done = p.checkStreams(moments)
	gaps := slices.Clone(p.gaps)
	for _, s := range p.streams {
		gaps = append(gaps, s.gaps...)
	}
	for _, read := range p.trees {
		if problem := read.check(moments[read.revision].tree); problem != "" {
			findings = append(findings, fmt.Sprintf("revision %d, read on %s: %s", read.revision, read.on, problem))
		}
	}
	for _, l := range p.listings {
		problem, more := l.check(moments)
		if problem != "" {
			findings = append(findings, fmt.Sprintf("the history of %v before revision %d on %s: %s", l.path, l.before, l.on, problem))
		}
		if more && l.end != nil {
			gaps = append(gaps, *l.end)
		}
	}
	for _, r := range p.reverts {
		if problem := r.check(moments); problem != "" {
			findings = append(findings, problem)
		}
	}
	findings = append(findings, checkStamps(p.listings)...)
	for _, g := range gaps {
		if !g.excused {
			findings = append(findings, fmt.Sprintf("%s reported a gap after %v, although a member retains the changes", g.of, g.waited))
		}
	}
	return findings, done + len(p.trees) + len(p.listings)
}

func (read pastTree) check(want *tree.Tree) string {
	if read.tree.Revision() != read.revision {
		return fmt.Sprintf("the tree has revision %d", read.tree.Revision())
	}
	if read.query < 0 {
		if read.tree.Digest() != want.Digest() {
			return "the tree's items or metadata differ from a replay of the log"
		}
		return ""
	}
	query := watchedQueries[read.query]
	got, exists := query.Eval(read.tree)
	if value, wanted := query.Eval(want); !(outcome{value: value, exists: wanted}).equal(got, exists) {
		return fmt.Sprintf("%v returns %v, want %v", query, got, value)
	}
	return ""
}

// check describes any error in the listed changes, and reports whether there are older ones.
func (l listing) check(moments []moment) (problem string, more bool) {
	rest := l.changes
	for revision := l.before - 1; revision > 0; revision-- {
		before, _ := moments[revision-1].tree.Get(l.path)
		after, _ := moments[revision].tree.Get(l.path)
		if before.Exists() == after.Exists() && before.Value().Equal(after.Value()) {
			continue
		}
		if len(rest) == 0 {
			return "", true
		}
		got := fmt.Sprint(rest[0].Revision, rest[0].Reasons, world.DescribeItem(rest[0].Old), world.DescribeItem(rest[0].New))
		if want := fmt.Sprint(revision, moments[revision].Reasons, world.DescribeItem(before), world.DescribeItem(after)); got != want {
			return fmt.Sprintf("a change is %s, want %s", got, want), false
		}
		rest = rest[1:]
	}
	if len(rest) > 0 {
		return fmt.Sprintf("revision %d did not change the item", rest[0].Revision), false
	}
	return "", false
}
