package report

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/harness"
)

const (
	// maxPoints limits the operations that are drawn individually. That many take about 10 ms to
	// draw and 2 MB to store.
	maxPoints = 100_000
	// mostBuckets and shortestBucket bound the resolution of the rates.
	mostBuckets    = 600
	shortestBucket = 100 * time.Millisecond
)

// chart is the data for the page's script. Times are in microseconds. No slice is nil, because the
// script does not handle null.
type chart struct {
	End     int64        `json:"end"`
	Healed  int64        `json:"healed"`
	Nodes   []string     `json:"nodes"`
	Names   []string     `json:"names"`
	Faults  []chartFault `json:"faults"`
	Rows    []string     `json:"rows"`
	Lanes   []string     `json:"lanes"`
	Points  points       `json:"points"`
	Buckets buckets      `json:"buckets"`
	States  [][]state    `json:"states"`
	Outages []band       `json:"outages"`
	Marks   []mark       `json:"marks"`
}

// chartFault is a fault's bar. Row indexes Rows, and Name indexes Names.
type chartFault struct {
	Name  int    `json:"name"`
	Row   int    `json:"row"`
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	Text  string `json:"text"`
}

// band is a time interval.
type band struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// points holds operations in columns, which is the most compact JSON form.
type points struct {
	// Stride is the sampling interval: one operation in Stride is shown, but all near a finding.
	Stride int `json:"stride"`
	// Start is relative to the previous operation's start.
	Start []int64 `json:"start"`
	Took  []int64 `json:"took"`
	Lane  []int   `json:"lane"`
	// What indexes Kinds. Place is the history index, relative to the previous operation's.
	What  []int            `json:"what"`
	Place []int            `json:"place"`
	Kinds []operationClass `json:"kinds"`
}

// operationClass holds the attributes that many operations share.
type operationClass struct {
	Workload string           `json:"workload"`
	Function history.Function `json:"function"`
	Node     string           `json:"node"`
	Kind     history.Kind     `json:"kind"`
	Code     string           `json:"code,omitempty"`
}

// buckets counts operations by completion time, in intervals of equal width.
type buckets struct {
	Width   int64 `json:"width"`
	OK      []int `json:"ok"`
	Refused []int `json:"refused"`
	Unknown []int `json:"unknown"`
	// P50 and P99 are the latencies of successful operations, or 0 if there are none.
	P50 []int64 `json:"p50"`
	P99 []int64 `json:"p99"`
}

// state is a node's status from Start to End.
type state struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Role is "silent" if the node did not respond.
	Role  string `json:"role"`
	Term  uint64 `json:"term"`
	Ready bool   `json:"ready"`
	// Behind is the node's largest lag in revisions.
	Behind uint64 `json:"behind"`
}

// mark is a finding on the time axis.
type mark struct {
	At   int64  `json:"at"`
	ID   string `json:"id"`
	Text string `json:"text"`
}

func chartOf(r harness.Record, s Summary, operations []operation, drawings []drawing, colors map[string]int) chart {
	c := chart{
		End:     s.Duration.Microseconds(),
		Healed:  s.Healed.Microseconds(),
		Nodes:   append([]string{}, r.Nodes...),
		Names:   make([]string, len(colors)),
		Faults:  []chartFault{},
		Rows:    []string{},
		Lanes:   []string{},
		Marks:   []mark{},
		Outages: []band{},
		Points:  points{Start: []int64{}, Took: []int64{}, Lane: []int{}, What: []int{}, Place: []int{}, Kinds: []operationClass{}},
		Buckets: bucketsOf(operations, s.Duration),
		States:  statesOf(r.Samples, r.Nodes),
	}
	for name, color := range colors {
		c.Names[color] = name
	}
	var moments []time.Duration
	for _, d := range drawings {
		c.Marks = append(c.Marks, mark{d.At.Microseconds(), d.ID, d.Finding.Rule + ": " + d.Finding.Text})
		moments = append(moments, d.At)
	}
	for _, o := range s.Outages {
		c.Outages = append(c.Outages, band{o.Start.Microseconds(), o.End.Microseconds()})
	}
	c.addFaults(s.Faults, colors)
	c.addPoints(r.Config, operations, moments)
	return c
}

// addFaults gives each node a row, and adds rows for faults that overlap.
func (c *chart) addFaults(faults []Fault, colors map[string]int) {
	nodes := slices.Clone(c.Nodes)
	for _, f := range faults {
		if !slices.Contains(nodes, f.Node) {
			nodes = append(nodes, f.Node)
		}
	}
	for _, node := range nodes {
		first := len(c.Rows)
		free := []time.Duration{0}
		c.Rows = append(c.Rows, node)
		for _, f := range faults {
			if f.Node != node {
				continue
			}
			row := slices.IndexFunc(free, func(t time.Duration) bool { return t <= f.Start })
			if row < 0 {
				row = len(free)
				free = append(free, 0)
				c.Rows = append(c.Rows, "")
			}
			free[row] = f.End
			text := fmt.Sprintf("%s, %s", f, length(f.End-f.Start))
			c.Faults = append(c.Faults, chartFault{colors[f.Name], first + row, f.Start.Microseconds(), f.End.Microseconds(), text})
		}
	}
}

// nearby is the distance from a finding within which every operation is shown.
const nearby = 2 * time.Second

// addPoints adds a sample of the operations, and all that are near one of the moments.
func (c *chart) addPoints(config harness.Config, operations []operation, moments []time.Duration) {
	c.Points.Stride = max(1, (len(operations)+maxPoints-1)/maxPoints)
	kinds := map[operationClass]int{}
	for client := range config.Clients {
		c.Lanes = append(c.Lanes, fmt.Sprint(client))
	}
	c.Lanes = append(c.Lanes, "end")
	var start time.Duration
	place := 0
	for i, o := range operations {
		near := func(t time.Duration) bool { return (t - o.start).Abs() < nearby }
		if i%c.Points.Stride != 0 && !slices.ContainsFunc(moments, near) {
			continue
		}
		p := &c.Points
		p.Start = append(p.Start, o.start.Microseconds()-start.Microseconds())
		p.Took = append(p.Took, o.took().Microseconds())
		p.Place = append(p.Place, o.Invoked-place)
		lane, isClient := config.ClientOf(o.Process)
		if !isClient {
			lane = config.Clients // the last lane is for the harness's own operations
		}
		class := operationClass{o.Workload, o.Function, o.Node, o.Kind, o.Code}
		if _, known := kinds[class]; !known {
			kinds[class] = len(p.Kinds)
			p.Kinds = append(p.Kinds, class)
		}
		p.Lane, p.What = append(p.Lane, lane), append(p.What, kinds[class])
		start, place = o.start, o.Invoked
	}
}

func bucketsOf(operations []operation, end time.Duration) buckets {
	width := max(shortestBucket, end/mostBuckets).Round(shortestBucket)
	count := int(end/width) + 1
	b := buckets{
		Width: width.Microseconds(),
		OK:    make([]int, count), Refused: make([]int, count), Unknown: make([]int, count),
		P50: make([]int64, count), P99: make([]int64, count),
	}
	took := make([][]time.Duration, count)
	for _, o := range operations {
		at := int(o.end / width)
		switch o.Kind {
		case history.OK:
			b.OK[at]++
			took[at] = append(took[at], o.took())
		case history.Fail:
			b.Refused[at]++
		default:
			b.Unknown[at]++
		}
	}
	for at := range took {
		slices.Sort(took[at])
		b.P50[at] = quantile(took[at], 0.5).Microseconds()
		b.P99[at] = quantile(took[at], 0.99).Microseconds()
	}
	return b
}

// silent is the role of a node that does not respond.
const silent = "silent"

// statesOf returns each node's states in time order. A sample is valid until the next one.
func statesOf(samples []harness.Sample, nodes []string) [][]state {
	states := make([][]state, len(nodes))
	for n := range states {
		states[n] = []state{}
	}
	for i, sample := range samples {
		end := sample.Time
		if i+1 < len(samples) {
			end = samples[i+1].Time
		}
		var newest uint64
		for _, status := range sample.Statuses {
			newest = max(newest, status.Revision)
		}
		for n, node := range nodes {
			now := state{Start: sample.Time.Microseconds(), End: end.Microseconds(), Role: silent}
			if status, ok := sample.Statuses[node]; ok {
				now.Role, now.Term, now.Ready = status.Role, status.Term, status.Ready
				now.Behind = newest - status.Revision
			}
			states[n] = extend(states[n], now)
		}
	}
	return states
}

// fewBehind is the lag in revisions that can result from samples not being simultaneous.
const fewBehind = 20

// extend extends the last state if nothing changed, and otherwise appends now.
func extend(states []state, now state) []state {
	if len(states) > 0 {
		last := &states[len(states)-1]
		alike := *last
		alike.Start, alike.End, alike.Behind = now.Start, now.End, now.Behind
		if alike == now && max(last.Behind, now.Behind) <= fewBehind {
			last.End = now.End
			last.Behind = max(last.Behind, now.Behind)
			return states
		}
	}
	return append(states, now)
}

// colorsOf assigns a color to each fault name.
func colorsOf(faults []Fault) map[string]int {
	names := map[string]bool{}
	for _, f := range faults {
		names[f.Name] = true
	}
	colors := map[string]int{}
	for i, name := range slices.Sorted(maps.Keys(names)) {
		colors[name] = i
	}
	return colors
}
