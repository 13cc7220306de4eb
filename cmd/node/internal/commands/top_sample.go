package commands

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
)

// sample is one poll of the cluster.
type sample struct {
	at time.Time
	// members is the result of one node's health poll of all members, and err is its error.
	members []api.MemberReport
	err     error
	// writes holds totals by member ID, and stages by node and write stage, for the nodes that
	// returned metrics. Both count from the node's start.
	writes map[string]latencyTotal
	stages map[nodeStage]latencyTotal
	// largest holds the root's children, by descending number of descendants.
	largest []api.Entry
}

// nodeStage identifies one write stage on one node.
type nodeStage struct{ base, name string }

// latencyTotal is a number of writes and their total latency.
type latencyTotal struct{ writes, seconds float64 }

// totalIncrease returns the increase of one total between two samples. It returns zero if the total is new
// or has decreased, as after a restart.
func totalIncrease[K comparable](before, now map[K]latencyTotal, of K) latencyTotal {
	was, known := before[of]
	if !known || now[of].writes < was.writes {
		return latencyTotal{}
	}
	return latencyTotal{now[of].writes - was.writes, now[of].seconds - was.seconds}
}

// pollTimeout bounds the optional requests of a sample, so that one node cannot stall the display.
const pollTimeout = 2 * time.Second

// takeSample sends all its requests concurrently and waits for the slowest.
func takeSample(ctx context.Context, c *client.Client) sample {
	probe, cancel := context.WithTimeout(ctx, min(pollTimeout, c.Timeout())/2)
	defer cancel()
	_ = c.Connect(probe) // the survey also works without a quorum
	taken := sample{at: time.Now(), writes: make(map[string]latencyTotal), stages: make(map[nodeStage]latencyTotal)}
	var requests sync.WaitGroup
	requests.Go(func() { taken.members, taken.err = c.Survey(ctx) })
	requests.Go(func() { taken.largest = largestItems(ctx, c) })
	metrics := make([][]byte, len(c.Addresses()))
	for i, node := range c.Nodes() {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, pollTimeout)
			defer cancel()
			metrics[i], _ = node.Do(ctx, http.MethodGet, "/metrics", nil)
		})
	}
	requests.Wait()
	for _, m := range taken.members {
		if m.Error == "" {
			taken.writes[m.ID] = latencyTotal{float64(m.Writes), m.WriteTime}
		}
	}
	for i, base := range c.Addresses() {
		taken.addStages(base, metrics[i])
	}
	return taken
}

// largestItems returns the root's children by descending number of descendants. It returns nil if the
// request fails or the list is incomplete.
func largestItems(ctx context.Context, c *client.Client) []api.Entry {
	root, err := c.List(ctx, nil, api.MaxListed)
	if err != nil || len(root.Children) < root.Item.Length {
		return nil
	}
	slices.SortStableFunc(root.Children, func(a, b api.Entry) int { return cmp.Compare(b.Items, a.Items) })
	return root.Children
}

// stageMetric matches the sum and count lines of the write stage metric.
var stageMetric = regexp.MustCompile(`(?m)^gstate_write_stage_seconds_(sum|count)\{stage="(\w+)"\} (\S+)$`)

// addStages parses a node's write stage metrics into s.
func (s *sample) addStages(base string, metrics []byte) {
	for _, match := range stageMetric.FindAllSubmatch(metrics, -1) {
		value, _ := strconv.ParseFloat(string(match[3]), 64)
		stage := nodeStage{base, string(match[2])}
		all := s.stages[stage]
		if string(match[1]) == "sum" {
			all.seconds = value
		} else {
			all.writes = value
		}
		s.stages[stage] = all
	}
}
