package demo

import (
	"context"
	"fmt"

	"example.com/gstate/cmd/node/internal/term"
)

// treeState identifies the state of one node's tree at one moment.
type treeState struct {
	id string
	// revision and digest identify the tree. Equal digests imply equal items and metadata.
	revision uint64
	digest   string
}

func (v treeState) String() string {
	return fmt.Sprintf("%s has revision %d, digest %s", v.id, v.revision, term.ShortDigest(v.digest))
}

// sameTree reports whether the revisions and digests are equal.
func (v treeState) sameTree(other treeState) bool {
	return v.revision == other.revision && v.digest == other.digest
}

// convergenceTries bounds the attempts to find all nodes at one revision. Each write of unknown outcome
// that is applied during an attempt costs one retry, and a crash leaves at most one such write per
// writer.
const convergenceTries = 10

// awaitConvergence waits until the nodes have converged and returns their states. All writers must have
// stopped. If the revisions still differ, the caller's comparison reports it.
func (s *demoCluster) awaitConvergence(ctx context.Context) (views []treeState, err error) {
	for range convergenceTries {
		views, err = s.views(ctx)
		if err != nil || atOneRevision(views) {
			return views, err
		}
	}
	return views, nil
}

// views returns each node's state once it has applied every acknowledged write. A linearizable read
// on the first node determines the revision that the others wait for.
func (s *demoCluster) views(ctx context.Context) ([]treeState, error) {
	revision, err := s.nodes[0].awaitRevision(ctx, 0)
	if err != nil {
		return nil, err
	}
	views := make([]treeState, len(s.nodes))
	for n, i := range s.nodes {
		if _, err := i.awaitRevision(ctx, revision); err != nil {
			return nil, err
		}
		status, err := i.client.Status(ctx)
		if err != nil {
			return nil, err
		}
		views[n] = treeState{status.ID, status.Revision, status.Digest}
	}
	return views, nil
}

// atOneRevision reports whether all revisions are equal.
func atOneRevision(views []treeState) bool {
	for _, v := range views {
		if v.revision != views[0].revision {
			return false
		}
	}
	return true
}
