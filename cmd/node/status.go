package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"
)

func newStatusCommand() *cobra.Command {
	var flags clientFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of each node",
		Long: `status queries every address in --addr and prints the status that each node
reports. Nodes at the same revision have the same digest.

It exits with status 6 if an address does not respond. It exits with status 1
if nodes disagree about the cluster name, the members, the leader of a term
or the digest of a revision.`,
		Example: `  node status --addr 127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  node status --json`,
		Args: arguments(),
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		nodes, err := flags.client(cmd)
		if err != nil {
			return err
		}
		defer nodes.close()
		reports := nodes.askAll(cmd.Context())
		if contradictions(reports) != nil {
			// During an election a node may briefly report the old leader with the new term, so
			// poll again.
			reports = nodes.askAll(cmd.Context())
		}
		if err := printReports(cmd.OutOrStdout(), reports, flags.json); err != nil {
			return err
		}
		return assess(reports)
	}
	return cmd
}

// nodeStatus is the response of /v1/status.
type nodeStatus struct {
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	// Role is leader, follower, candidate or stopped.
	Role string `json:"role"`
	// Leader is the ID of the leader known to this node, or empty.
	Leader string `json:"leader"`
	// Term is the Raft term.
	Term uint64 `json:"term"`
	// Ready reports that the node has caught up and can take traffic.
	Ready bool `json:"ready"`
	// Revision, Digest and Items describe the node's local tree.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	Items    int    `json:"items"`
	// Error is the failure that stopped the node, if any.
	Error string `json:"error"`
}

// memberInfo is one entry in a node's member list.
type memberInfo struct {
	ID string `json:"id"`
	// Address is the peer address, not an HTTP URL.
	Address string `json:"address"`
	// Voter reports that the member votes and counts toward the quorum.
	Voter bool `json:"voter"`
	// Leader marks the leader known to the responding node, and Self marks that node.
	Leader bool `json:"leader"`
	Self   bool `json:"self"`
	// LastContact is when the member last responded to the leader, and Behind is how many entries
	// it lacked then. Only the leader sets them.
	LastContact time.Time `json:"last_contact,omitzero"`
	Behind      uint64    `json:"behind,omitempty"`
}

// report is the result of polling one address.
type report struct {
	// URL is the polled address.
	URL string `json:"url"`
	// Status is the raw status response, or nil on error.
	Status json.RawMessage `json:"status,omitempty"`
	// Members is the node's member list.
	Members []memberInfo `json:"members,omitempty"`
	// Error is the message of err, or empty.
	Error string `json:"error,omitempty"`

	// status is the decoded Status.
	status nodeStatus
	// err is why the poll failed, or nil.
	err error
}

// only returns a client for a single node. It shares its connections with c and need not be closed.
func (c *client) only(base string) *client {
	return &client{bases: []string{base}, timeout: c.timeout, http: c.http}
}

// askAll polls all addresses concurrently and returns the reports in address order. It waits for
// the slowest node, up to the client's timeout.
func (c *client) askAll(ctx context.Context) []report {
	reports := make([]report, len(c.bases))
	var asking sync.WaitGroup
	for i, base := range c.bases {
		asking.Go(func() { reports[i] = c.only(base).report(ctx, base) })
	}
	asking.Wait()
	return reports
}

// report polls the single node of c. A failure is recorded in the result.
func (c *client) report(ctx context.Context, base string) report {
	r := report{URL: base}
	var known struct {
		Members []memberInfo `json:"members"`
	}
	r.Status, r.err = c.fetch(ctx, "/v1/status", &r.status)
	if r.err == nil {
		_, r.err = c.fetch(ctx, "/v1/members", &known)
		r.Members = known.Members
	}
	if r.err != nil {
		r.Status, r.Error = nil, oneLine(r.err)
	}
	return r
}

// fetch GETs a URL path, decodes the response into into, and returns the raw body.
func (c *client) fetch(ctx context.Context, path string, into any) (json.RawMessage, error) {
	body, err := c.call(ctx, request{method: http.MethodGet, path: path})
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return nil, fmt.Errorf("cannot decode the response to %s: %w", path, err)
	}
	return body, nil
}
