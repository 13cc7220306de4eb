package counter

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// auditEvery is the interval of the increments that ask for a record in the audit trail.
const auditEvery = 5

// withAudit gives some increments a record, but never so many that the trail discards one.
func (a *add) withAudit(ctx context.Context) context.Context {
	a.audited = a.number%auditEvery == 0 && a.number < auditEvery*fsm.MaxAuditRecords
	if !a.audited {
		return ctx
	}
	return cluster.WithAudit(ctx, "counter.add", map[string]string{"number": fmt.Sprint(a.number)})
}

// trailOf returns a node's audit trail, oldest first.
func trailOf(n world.Node) []cluster.AuditRecord {
	records, err := n.Audit(0)
	if err != nil {
		return nil // checkTrail reports the missing records
	}
	trail := slices.Collect(records)
	slices.Reverse(trail)
	return trail
}

// checkTrail checks that a node has the same trail as the first one, with one record for each audited increment
// that was applied.
func (k *Workload) checkTrail(e end) (findings []string) {
	revisions := map[string][]uint64{}
	for i, r := range e.trail {
		number := r.Arguments["number"]
		revisions[number] = append(revisions[number], r.Revision)
		// The cluster may add records of its own between the reads of two nodes.
		if first := k.ends[0]; i < len(first.trail) && !reflect.DeepEqual(r, first.trail[i]) {
			findings = append(findings, fmt.Sprintf("%s has the audit record %v, but %s has %v", e.of, r, first.of, first.trail[i]))
		}
		if r.Sequence != uint64(i+1) || i > 0 && r.Time.Before(e.trail[i-1].Time) {
			findings = append(findings, fmt.Sprintf("on %s, audit record %d is out of order: %v", e.of, i+1, r))
		}
	}
	for _, a := range k.adds {
		var want []uint64
		if item, applied := e.state.Get(a.path()); applied && a.audited {
			want = []uint64{item.Created()}
		}
		if got := revisions[fmt.Sprint(a.number)]; !slices.Equal(got, want) {
			findings = append(findings, fmt.Sprintf("on %s, increment %d has audit records at the revisions %v, want %v", e.of, a.number, got, want))
		}
	}
	return findings
}
