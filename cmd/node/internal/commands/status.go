package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newStatusCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of each node",
		Long: `status queries every address in --addr and prints the status that each node
reports. Nodes at the same revision have the same digest. Below the table, it
says why a node is not ready, the oldest revision in each node's history, and
how much of the memory limit the state uses. It also gives the number and the
worst lag of each member's mirrors, and says how stale a mirror is.

It exits with status 6 if an address does not respond. It exits with status 1
if nodes disagree about the cluster name, the members, the leader of a term
or the digest of a revision.`,
		Example: `  node status --addr 127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  node status --json`,
		Args: cli.Arguments(),
	}
	flags.Register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		nodes, err := flags.Client(cmd)
		if err != nil {
			return err
		}
		defer nodes.Close()
		reports := pollAll(cmd.Context(), nodes)
		if contradictions(reports) != nil {
			// During an election a node may briefly report the old leader with the new term, so
			// poll again.
			reports = pollAll(cmd.Context(), nodes)
		}
		if err := printReports(cmd.OutOrStdout(), reports, flags.JSON); err != nil {
			return err
		}
		return assess(reports)
	}
	return cmd
}

// report is the result of polling one address.
type report struct {
	// URL is the polled address.
	URL string `json:"url"`
	// Status is the raw status response, or nil on error.
	Status json.RawMessage `json:"status,omitempty"`
	// Members is the node's member list.
	Members []api.Member `json:"members,omitempty"`
	// Error is the message of err, or empty.
	Error string `json:"error,omitempty"`

	// status is the decoded Status.
	status api.Status
	// err is why the poll failed, or nil.
	err error
}

// pollAll polls all addresses concurrently and returns the reports in address order. It waits for
// the slowest node, up to the client's timeout.
func pollAll(ctx context.Context, nodes *client.Client) []report {
	reports := make([]report, len(nodes.Addresses()))
	var polls sync.WaitGroup
	for i, node := range nodes.Nodes() {
		polls.Go(func() {
			r := report{URL: node.Addresses()[0]}
			if r.status, r.err = node.Status(ctx, client.RawResponse((*[]byte)(&r.Status))); r.err == nil {
				r.Members, r.err = node.Members(ctx)
			}
			if r.err != nil {
				r.Status, r.Error = nil, term.OneLine(r.err)
			}
			reports[i] = r
		})
	}
	polls.Wait()
	return reports
}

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
	add("cluster identity", r.status.Identity)
	if len(ids) > 0 && r.status.Role != mirrorRole { // a mirror learns of a change later, or not at all while cut off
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
