package testcluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/tree"
)

// Converged waits until all nodes have the newest revision that any of them has applied, and fails
// the test if their digests differ. It needs no quorum.
func (v *Virtual) Converged() {
	v.T.Helper()
	ctx := Within(v.T, time.Minute)
	Converge(v.T, func() (trees []*tree.Tree, _ error) {
		var newest uint64
		for _, node := range v.Nodes {
			newest = max(newest, node.Tree().Revision())
		}
		for id, node := range v.Nodes {
			state, err := node.ReadAt(ctx, newest)
			if err != nil {
				return nil, fmt.Errorf("%s does not reach revision %d: %w", id, newest, err)
			}
			trees = append(trees, state)
		}
		return trees, nil
	})
}

// Converge calls read, which returns one tree for each node, until the trees have the same revision.
// It returns that tree, and fails the test if read fails or the digests differ.
func Converge(t testing.TB, read func() ([]*tree.Tree, error)) *tree.Tree {
	t.Helper()
	for {
		trees, err := read()
		if err != nil {
			t.Fatalf("the nodes did not converge: %v", err)
		}
		if len(trees) == 0 {
			t.Fatalf("the nodes did not converge: no node is running")
		}
		if slices.ContainsFunc(trees, func(state *tree.Tree) bool { return state.Revision() != trees[0].Revision() }) {
			continue
		}
		if differences := differ(trees); differences != "" {
			t.Fatalf("the nodes differ at revision %d: %s", trees[0].Revision(), differences)
		}
		return trees[0]
	}
}

// differ describes where trees of the same revision differ. It returns "" if they are equal.
func differ(trees []*tree.Tree) string {
	for _, t := range trees[1:] {
		if t.Digest() == trees[0].Digest() {
			continue
		}
		var paths []string
		for change := range tree.Diff(trees[0], t) {
			paths = append(paths, change.Path.String())
			if len(paths) == 10 {
				break
			}
		}
		return "at " + strings.Join(paths, ", ")
	}
	return ""
}
