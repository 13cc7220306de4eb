package clustertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// writeLog records the write outcomes that callers observed.
type writeLog struct {
	// acknowledged holds the last acknowledged write for each path.
	acknowledged map[string]expectation
	// indeterminate holds the writes with unknown outcome, which may be applied at any later time.
	indeterminate []expectation
}

// expectation states that a leaf has a value, or that a path does not exist.
type expectation struct {
	path   tree.Path
	value  tree.Value
	absent bool
	at     time.Duration // since the test began
}

// Wrote records the outcome of a write of value to path, for [Cluster.NothingLost]
// to check. It does not write anything. Pass the error that the service returned to
// its caller:
//
//   - nil: the value must be in the final state, unless a later record replaces it.
//   - [cluster.ErrOutcomeUnknown]: the value may or may not be there.
//   - any other error: nothing is recorded, so earlier records still apply.
//
// Each field of an object is recorded separately, so later writes can add or
// overwrite fields. Give concurrent writers separate paths, because their records
// may be in a different order than their writes. Wrote fails the test if value
// cannot be converted to a [tree.Value].
func (c *Cluster) Wrote(path tree.Path, value any, err error) {
	c.t.Helper()
	v, problem := tree.ValueOf(value)
	if problem != nil {
		c.t.Errorf("value for %v: %v", path, problem)
		return
	}
	c.recordWrite(leaves(path, v), err, func(earlier expectation) bool {
		return earlier.absent && path.HasPrefix(earlier.path)
	})
}

// Removed records the outcome of a deletion of path, for [Cluster.NothingLost] to
// check. If err is nil, path must be absent from the final state unless a later
// [Cluster.Wrote] recreates it. With [cluster.ErrOutcomeUnknown], it may be absent.
// Any other error records nothing.
func (c *Cluster) Removed(path tree.Path, err error) {
	c.recordWrite([]expectation{{path: slices.Clone(path), absent: true}}, err, func(earlier expectation) bool {
		return earlier.path.HasPrefix(path)
	})
}

// leaves returns one expectation for each leaf of v when v is stored at path.
func leaves(path tree.Path, v tree.Value) []expectation {
	if v.Kind() != tree.Object || v.Len() == 0 {
		return []expectation{{path: slices.Clone(path), value: v}}
	}
	var all []expectation
	for key, member := range v.Members() {
		all = append(all, leaves(path.Child(key), member)...)
	}
	return all
}

// recordWrite records a write's outcome. An acknowledged write removes the earlier expectations for which over
// returns true.
func (c *Cluster) recordWrite(expectations []expectation, err error, supersedes func(earlier expectation) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		c.writes.indeterminate = append(c.writes.indeterminate, expectations...)
	}
	if err != nil {
		return
	}
	maps.DeleteFunc(c.writes.acknowledged, func(_ string, earlier expectation) bool { return supersedes(earlier) })
	for _, p := range expectations {
		p.at = time.Since(c.began)
		c.writes.acknowledged[p.path.String()] = p
	}
}

// NothingLost calls [Cluster.Converged], then marks the test as failed if the state
// contradicts a write recorded by [Cluster.Wrote] or a deletion recorded by
// [Cluster.Removed]. It lists up to 10 differences.
func (c *Cluster) NothingLost() {
	c.t.Helper()
	state := c.Converged()
	c.mu.Lock()
	defer c.mu.Unlock()
	var lost []string
	for _, text := range slices.Sorted(maps.Keys(c.writes.acknowledged)) {
		p := c.writes.acknowledged[text]
		if problem := p.violation(state); problem != "" && !c.writes.explains(p, state) {
			lost = append(lost, fmt.Sprintf("%s: %s, acknowledged after %v", text, problem, p.at))
		}
	}
	if len(lost) > 0 {
		c.t.Errorf("%d of %d acknowledged writes were lost or overwritten:\n  %s",
			len(lost), len(c.writes.acknowledged), strings.Join(lost[:min(len(lost), 10)], "\n  "))
	}
}

// explains reports whether an overlapping write with unknown outcome, whose effect is visible in state,
// explains why p does not hold.
func (t writeLog) explains(p expectation, state *tree.Tree) bool {
	return slices.ContainsFunc(t.indeterminate, func(d expectation) bool {
		return (d.path.HasPrefix(p.path) || p.path.HasPrefix(d.path)) && d.violation(state) == ""
	})
}

// violation describes how state violates p. It returns "" if p holds.
func (p expectation) violation(state *tree.Tree) string {
	item, exists := state.Get(p.path)
	switch {
	case p.absent && exists:
		return fmt.Sprintf("is %v, want nothing", item.Value())
	case !p.absent && !exists:
		return fmt.Sprintf("is missing, want %v", p.value)
	case !p.absent && !item.Value().Equal(p.value):
		return fmt.Sprintf("is %v, want %v", item.Value(), p.value)
	}
	return ""
}

// Converged blocks until every member and mirror that has not been killed or closed is
// at the same revision, including all writes acknowledged before the call, and returns
// that tree. It calls t.Fatal if the nodes' digests differ or if they do not
// converge within one minute of virtual time. Heal partitions and resume paused
// nodes first.
func (c *Cluster) Converged() *tree.Tree {
	c.t.Helper()
	ctx := c.timeoutContext()
	return testcluster.Converge(c.t, func() ([]*tree.Tree, error) { return c.trees(ctx) })
}

// trees returns the tree of each running node. It uses linearizable reads, because a restarted node does
// not yet know how much of its log is committed.
func (c *Cluster) trees(ctx context.Context) ([]*tree.Tree, error) {
	var trees []*tree.Tree
	for _, id := range c.running() {
		t, err := c.Node(id).Read(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s, at revision %d: %w", id, c.Node(id).Tree().Revision(), err)
		}
		trees = append(trees, t)
	}
	return trees, nil
}

// running returns the IDs of the nodes that have not been killed or closed.
func (c *Cluster) running() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ids []string
	for _, m := range c.all() {
		if !m.ended() {
			ids = append(ids, m.id)
		}
	}
	return ids
}
