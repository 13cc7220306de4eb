package demo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// summarize reads all jobs from every node and prints the results. All writers must have stopped.
// It checks that every node has all acknowledged writes, no rejected write, and the same tree.
func (s *demoCluster) summarize(ctx context.Context, writes *writeRecorder) error {
	results := writes.results()
	s.title("Every write is checked on every node")
	s.printf("%d were acknowledged: every node must have them.", len(results.acknowledged))
	s.printf("%d were rejected, mostly because their node was down: no node may have them.", len(results.rejected))
	s.printf("%d have an unknown outcome: the response was lost in the crash, so either result is correct.", len(results.unknown))
	s.printf("The longest time without an acknowledged write was %v.", results.pause.Round(time.Millisecond))
	views, err := s.awaitConvergence(ctx)
	if err != nil {
		return err
	}
	audits, err := s.audit(ctx, results)
	if err != nil {
		return err
	}
	if err := s.table(results, views, audits); err != nil {
		return err
	}
	for n, i := range s.nodes {
		s.check(audits[n].passed(results), "%s has every acknowledged write, no rejected write, and nothing unexpected", i.id)
	}
	equal := !slices.ContainsFunc(views, func(v treeState) bool { return !v.sameTree(views[0]) })
	s.check(equal, "all nodes have the same tree: equal digests at the same revision")
	return nil
}

// audit compares each node's jobs with the recorded writes. It uses local reads, so it detects a
// write that only one node lacks.
func (s *demoCluster) audit(ctx context.Context, results writeResults) ([]audit, error) {
	audits := make([]audit, len(s.nodes))
	for n, i := range s.nodes {
		var found struct {
			Jobs map[string]string `json:"jobs"`
		}
		query, _ := tree.ParseQuery([]byte(`{"jobs":1}`)) // a valid constant
		result, err := i.client.Query(ctx, query)
		if err = cmp.Or(err, result.Decode(&found)); err != nil {
			return nil, fmt.Errorf("read of all jobs at %s: %w", i.id, err)
		}
		audits[n] = results.audit(found.Jobs)
	}
	return audits, nil
}

// table prints the writes found on each node next to the recorded totals.
func (s *demoCluster) table(results writeResults, views []treeState, audits []audit) error {
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\n   NODE\tREVISION\tDIGEST\tACKNOWLEDGED\tREJECTED\tUNKNOWN\tOTHER")
	for n, v := range views {
		found := audits[n]
		fmt.Fprintf(table, "   %s\t%d\t%s\t%d of %d\t%d of %d\t%d of %d\t%d\n", v.id, v.revision, term.ShortDigest(v.digest),
			found.acknowledged, len(results.acknowledged), found.rejected, len(results.rejected),
			found.unknown, len(results.unknown), found.unexpected)
	}
	fmt.Fprintln(table)
	return table.Flush()
}
