package workload_test

import (
	"testing"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

func TestSomeSubsetLeavesASingleCall(t *testing.T) {
	for i, share := range workload.All(nodes) {
		if _, ordered := share.Workload.(*workload.SixSteps); ordered {
			continue
		}
		// functions counts the functions in use once the workload has created its items.
		functions := func(subset mix.Subset) int {
			source, shares, client := random(), workload.All(nodes)[i:i+1], acknowledge()
			used := map[history.Function]bool{}
			for step := range 190 {
				task, request := workload.Next(uint64(subset), source, shares, nodes[0])
				if task.Run(t.Context(), client, request); step >= 40 {
					used[request.Function] = true
				}
			}
			return len(used)
		}
		full := functions(0)
		fewest := full
		for subset := mix.Subset(1); subset <= 10; subset++ {
			fewest = min(fewest, functions(subset))
		}
		if full < 2 || fewest != 1 {
			t.Errorf("%s uses %d functions, and %d in its smallest subset; want several, and 1", share.Workload.Name(), full, fewest)
		}
	}
}
