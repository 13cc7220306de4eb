package harness

import (
	"fmt"
	"maps"
	"slices"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/workload"
)

const (
	// ratePerAcknowledged sets the minimum throughput: one acknowledged write per this many
	// scheduled operations. About ten of them are writes, and a busy machine completes a tenth of
	// those. Below that, the faults hit an idle cluster.
	ratePerAcknowledged = 16
	// At least one read in readsPerServed must succeed, or the read checkers have nothing to check.
	readsPerServed = 10
	// faultsForLeader is the number of faults from which one must have hit a leader. With three
	// nodes, half of them do.
	faultsForLeader = 10
	// faultsForEffect is the number of faults of one type from which one must have had an effect. A
	// single fault may hit a node that is already down.
	faultsForEffect = 3
)

// voidReasons returns the reasons why the run is inconclusive. total counts all events.
func (r Record) voidReasons(shares []workload.Share, total tally, calls []history.Call) []string {
	var void []string
	made := sum(total.made)
	if made == 0 {
		void = append(void, "no fault was injected")
	}
	for name, count := range total.made {
		if nemesis.HitsMirror(name) {
			made -= count
		}
	}
	if made >= faultsForLeader && sum(total.leaders) == 0 {
		void = append(void, fmt.Sprintf("none of %d faults hit a leader", made))
	}
	for _, name := range slices.Sorted(maps.Keys(total.made)) {
		if total.made[name] >= faultsForEffect && total.hits[name] == 0 {
			void = append(void, fmt.Sprintf("none of %d %s faults had an effect", total.made[name], name))
		}
	}
	if asked := len(of(backupWorkload, calls)); asked > 0 && r.Back == nil && r.End.Problem == "" {
		void = append(void, fmt.Sprintf("none of %d backup requests succeeded during the faults", asked))
	}
	void = append(void, r.amount(calls)...)
	void = append(void, served(calls)...)
	return append(void, missingCodes(shares, calls)...)
}

// amount checks the number of writes during the faults.
func (r Record) amount(calls []history.Call) []string {
	var invoked, acknowledged int64
	for _, call := range calls {
		if call.Function.Writes() && call.Workload != livenessWorkload {
			invoked++
			if call.Kind == history.OK {
				acknowledged++
			}
		}
	}
	least := int64(float64(r.Config.Rate)*r.Config.busy().Seconds()) / ratePerAcknowledged
	if r.Config.Writes > 0 {
		least = r.Config.Writes / 2
	}
	var void []string
	if acknowledged < least {
		void = append(void, fmt.Sprintf("only %d writes were acknowledged during the faults, want at least %d", acknowledged, least))
	}
	if invoked < r.Config.Writes {
		void = append(void, fmt.Sprintf("only %d of %d writes were invoked before the time limit", invoked, r.Config.Writes))
	}
	return void
}

// served checks the share of successful reads during the faults.
func served(calls []history.Call) []string {
	asked, served := 0, 0
	for _, call := range calls {
		if call.Function == history.Get && call.Workload != livenessWorkload {
			asked++
			if call.Kind == history.OK {
				served++
			}
		}
	}
	if served*readsPerServed < asked {
		return []string{fmt.Sprintf("only %d of %d reads were served during the faults, want at least one in %d", served, asked, readsPerServed)}
	}
	return nil
}

// missingCodes reports the error codes that a workload exists to test but never received.
func missingCodes(shares []workload.Share, calls []history.Call) []string {
	var void []string
	met := rejections(calls)
	for _, share := range shares {
		for _, code := range share.Workload.Needs() {
			if met[rejection{share.Workload.Name(), code}] == 0 {
				void = append(void, fmt.Sprintf("workload %s never received the code %s, which it tests", share.Workload.Name(), code))
			}
		}
	}
	return void
}
