package main

import (
	"cmp"
	"context"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster/web"
)

// sample is one poll of the cluster.
type sample struct {
	at time.Time
	// members is the result of one node's health poll of all members, and err is its error.
	members []memberReport
	err     error
	// writes holds totals by member ID, and stages by node and write stage, for the nodes that
	// returned metrics. Both count from the node's start.
	writes map[string]latencyTotal
	stages map[nodeStage]latencyTotal
	// largest holds the root's children, by descending number of descendants.
	largest []listedItem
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

// memberReport is a member's entry in the health poll.
type memberReport struct {
	memberInfo
	// Error is why the member did not respond, or empty.
	Error string `json:"error"`
	// RoundTrip is the round-trip time from the polling node, in seconds.
	RoundTrip float64 `json:"round_trip"`
	Role      string  `json:"role"`
	Term      uint64  `json:"term"`
	Ready     bool    `json:"ready"`
	Revision  uint64  `json:"revision"`
	Items     int     `json:"items"`
	// Writes counts the node's writes since its start, and WriteTime is their total in seconds.
	Writes    float64 `json:"writes"`
	WriteTime float64 `json:"write_time"`
}

// sample sends all its requests concurrently and waits for the slowest.
func (c *client) sample(ctx context.Context) sample {
	taken := sample{at: time.Now(), writes: make(map[string]latencyTotal), stages: make(map[nodeStage]latencyTotal)}
	var asking sync.WaitGroup
	asking.Go(func() {
		var survey struct{ Members []memberReport }
		_, taken.err = c.fetch(ctx, "/v1/survey", &survey)
		taken.members = survey.Members
	})
	asking.Go(func() { taken.largest = c.largest(ctx) })
	metrics := make([][]byte, len(c.bases))
	for i, base := range c.bases {
		asking.Go(func() {
			// A node that does not respond soon is left out, so that it cannot stall the display.
			ctx, cancel := context.WithTimeout(ctx, hedgeDelay)
			defer cancel()
			metrics[i], _ = c.only(base).call(ctx, request{method: http.MethodGet, path: "/metrics"})
		})
	}
	asking.Wait()
	for _, m := range taken.members {
		if m.Error == "" {
			taken.writes[m.ID] = latencyTotal{m.Writes, m.WriteTime}
		}
	}
	for i, base := range c.bases {
		taken.addStages(base, metrics[i])
	}
	return taken
}

// largest returns the root's children by descending number of descendants. It returns nil if the
// request fails or the list is incomplete.
func (c *client) largest(ctx context.Context) []listedItem {
	root, err := c.children(ctx, nil, upTo(web.MaxListed))
	if err != nil || len(root.Children) < root.Item.Length {
		return nil
	}
	slices.SortStableFunc(root.Children, func(a, b listedItem) int { return cmp.Compare(b.Items, a.Items) })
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
