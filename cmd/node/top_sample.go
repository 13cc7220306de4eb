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

// sample is what nodes have told at one moment.
type sample struct {
	at time.Time
	// members are all of the cluster, as one node has asked them; err is why it has not.
	members []memberReport
	err     error
	// writes are those made on each member, by its id, and spent those in each stage on
	// each node that has told its metrics; both since its start.
	writes map[string]spent
	stages map[nodeStage]spent
	// largest are the children of the root, the one with most beneath it first.
	largest []listedItem
}

// nodeStage is a stage of the writes on the node with this address.
type nodeStage struct{ base, name string }

// spent is how long so many writes took together.
type spent struct{ writes, seconds float64 }

// come is what one of the sums has grown by. Where there was none before, or a greater one,
// as before a restart, that is nothing.
func come[K comparable](before, now map[K]spent, of K) spent {
	was, known := before[of]
	if !known || now[of].writes < was.writes {
		return spent{}
	}
	return spent{now[of].writes - was.writes, now[of].seconds - was.seconds}
}

// memberReport is how a member is, in its own words.
type memberReport struct {
	memberInfo
	// Error is why it has not answered, and empty if it has.
	Error string `json:"error"`
	// RoundTrip is in seconds, from the node that has asked.
	RoundTrip float64 `json:"round_trip"`
	Role      string  `json:"role"`
	Term      uint64  `json:"term"`
	Ready     bool    `json:"ready"`
	Revision  uint64  `json:"revision"`
	Items     int     `json:"items"`
	// Writes were made on the member since its start, and took WriteTime in seconds.
	Writes    float64 `json:"writes"`
	WriteTime float64 `json:"write_time"`
}

// sample asks the nodes how all is, everything at once, and waits for the slowest.
func (c *client) sample(ctx context.Context) sample {
	taken := sample{at: time.Now(), writes: make(map[string]spent), stages: make(map[nodeStage]spent)}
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
			ctx, cancel := context.WithTimeout(ctx, readPatience)
			defer cancel()
			metrics[i], _ = c.only(base).call(ctx, request{method: http.MethodGet, path: "/metrics"})
		})
	}
	asking.Wait()
	for _, m := range taken.members {
		if m.Error == "" {
			taken.writes[m.ID] = spent{m.Writes, m.WriteTime}
		}
	}
	for i, base := range c.bases {
		taken.addStages(base, metrics[i])
	}
	return taken
}

// largest returns the children of the root by how much is beneath them. There are none
// where the node does not tell, or cannot list them all.
func (c *client) largest(ctx context.Context) []listedItem {
	root, err := c.children(ctx, nil, upTo(web.MaxListed))
	if err != nil || len(root.Children) < root.Item.Length {
		return nil
	}
	slices.SortStableFunc(root.Children, func(a, b listedItem) int { return cmp.Compare(b.Items, a.Items) })
	return root.Children
}

// stageMetric is a line of the metrics that tells of a stage.
var stageMetric = regexp.MustCompile(`(?m)^gstate_write_stage_seconds_(sum|count)\{stage="(\w+)"\} (\S+)$`)

// addStages adds what the metrics of a node tell of the stages.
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
