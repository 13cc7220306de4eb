package commands

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/cmd/node/internal/cli"
)

// claim is a fact from a node's status on which all nodes must agree.
type claim struct {
	// subject is the subject, such as the leader of a term. Only claims with the same subject can
	// conflict.
	subject string
	// value is the reported value.
	value string
	// nodeID is the ID of the reporting node.
	nodeID string
}

// claims returns the claims of r in the order in which an operator should check them. It omits
// values that the node does not know.
func (r report) claims() []claim {
	var claims []claim
	add := func(subject, value string) {
		if value != "" {
			claims = append(claims, claim{subject, value, r.status.ID})
		}
	}
	ids := make([]string, len(r.Members))
	for i, member := range r.Members {
		ids[i] = member.ID
	}
	slices.Sort(ids)
	add("cluster name", r.status.Cluster)
	if len(ids) > 0 {
		add("members", "["+strings.Join(ids, ", ")+"]")
	}
	add(fmt.Sprintf("the leader of term %d as", r.status.Term), r.status.Leader)
	add(fmt.Sprintf("the digest of revision %d as", r.status.Revision), r.status.Digest)
	return claims
}

// contradictions returns an error that lists each subject on which the reports disagree, with the
// first two nodes that differ. It returns nil if they agree.
func contradictions(reports []report) error {
	first := make(map[string]claim)
	reported := make(map[string]bool)
	var found []error
	for _, r := range reports {
		for _, c := range r.claims() {
			known, ok := first[c.subject]
			switch {
			case !ok:
				first[c.subject] = c
			case known.value != c.value && !reported[c.subject]:
				reported[c.subject] = true
				found = append(found, fmt.Errorf("%s reports %s %s, but %s reports %s", known.nodeID, c.subject, known.value, c.nodeID, c.value))
			}
		}
	}
	return errors.Join(found...)
}

// assess returns an error if the reports disagree or an address did not respond. Disagreement takes
// precedence.
func assess(reports []report) error {
	found := contradictions(reports)
	if found == nil {
		return unreachableNodes(reports)
	}
	return &cli.HintedError{
		Err:  errors.Join(fmt.Errorf("the nodes disagree: %w", found), unreachableNodes(reports)),
		Hint: "check that --addr lists only nodes of one cluster; if it does, stop writing and preserve the data directories",
	}
}
