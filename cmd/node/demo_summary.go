package main

import (
	"context"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"
)

// summarize reads all jobs from every node and prints the results. All writers must have stopped.
// It checks that every node has all acknowledged writes, no rejected write, and the same tree.
func (s *demoCluster) summarize(ctx context.Context, writes *writeRecorder) error {
	account := writes.results()
	s.title("Every write is checked on every node")
	s.printf("%d were acknowledged: every node must have them.", len(account.acknowledged))
	s.printf("%d were rejected, mostly because their node was down: no node may have them.", len(account.rejected))
	s.printf("%d have an unknown outcome: the response was lost in the crash, so either result is correct.", len(account.unknown))
	s.printf("The longest time without an acknowledged write was %v.", account.pause.Round(time.Millisecond))
	views, err := s.awaitConvergence(ctx)
	if err != nil {
		return err
	}
	audits, err := s.audit(ctx, account)
	if err != nil {
		return err
	}
	if err := s.table(account, views, audits); err != nil {
		return err
	}
	for n, i := range s.nodes {
		s.check(audits[n].passed(account), "%s has every acknowledged write, no rejected write, and nothing unexpected", i.id)
	}
	equal := !slices.ContainsFunc(views, func(v treeState) bool { return !v.sameTree(views[0]) })
	s.check(equal, "all nodes have the same tree: equal digests at the same revision")
	return nil
}

// audit compares each node's jobs with the recorded writes. It uses local reads, so it detects a
// write that only one node lacks.
func (s *demoCluster) audit(ctx context.Context, account writeResults) ([]audit, error) {
	audits := make([]audit, len(s.nodes))
	for n, i := range s.nodes {
		var found struct {
			Jobs map[string]string `json:"jobs"`
		}
		if _, err := i.read(ctx, `{"jobs":1}`, &found); err != nil {
			return nil, fmt.Errorf("read of all jobs at %s: %w", i.id, err)
		}
		audits[n] = account.audit(found.Jobs)
	}
	return audits, nil
}

// table prints the writes found on each node next to the recorded totals.
func (s *demoCluster) table(account writeResults, views []treeState, audits []audit) error {
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\n   NODE\tREVISION\tDIGEST\tACKNOWLEDGED\tREJECTED\tUNKNOWN\tOTHER")
	for n, v := range views {
		found := audits[n]
		fmt.Fprintf(table, "   %s\t%d\t%s\t%d of %d\t%d of %d\t%d of %d\t%d\n", v.id, v.revision, v.digest[:min(len(v.digest), digestColumns)],
			found.acknowledged, len(account.acknowledged), found.rejected, len(account.rejected),
			found.unknown, len(account.unknown), found.unexpected)
	}
	fmt.Fprintln(table)
	return table.Flush()
}
