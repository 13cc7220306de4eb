package report

import (
	"cmp"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
)

// shortestOutage is the shortest gap that counts as an outage. The clients complete about 100
// writes in that time, and an election takes longer.
const shortestOutage = 250 * time.Millisecond

// Outage is a period in which clients sent writes but none was acknowledged.
type Outage struct {
	Start time.Duration `json:"start_ns"`
	End   time.Duration `json:"end_ns"`
	// Faults describes the faults that overlap the outage.
	Faults []string `json:"faults"`
}

// Length returns the duration of the outage.
func (o Outage) Length() time.Duration { return o.End - o.Start }

// outagesOf returns the outages, longest first, and sets each fault's Outage. It ignores the time
// after last, when the clients pause.
func outagesOf(operations []operation, faults []Fault, last time.Duration) []Outage {
	var outages []Outage
	for _, gap := range gaps(operations, last) {
		for i, f := range faults {
			if f.overlaps(gap.Start, gap.End) {
				faults[i].Outage = max(faults[i].Outage, gap.Length())
				gap.Faults = append(gap.Faults, f.String())
			}
		}
		if gap.Length() >= shortestOutage {
			outages = append(outages, gap)
		}
	}
	slices.SortStableFunc(outages, func(a, b Outage) int { return cmp.Compare(b.Length(), a.Length()) })
	return outages
}

// gaps returns the intervals between consecutive acknowledged writes, starting at the first
// operation.
func gaps(operations []operation, last time.Duration) []Outage {
	var times []time.Duration
	for _, o := range operations {
		if o.Kind == history.OK && o.Function.Writes() && o.end <= last {
			times = append(times, o.end)
		}
	}
	slices.Sort(times)
	if len(operations) == 0 {
		return nil
	}
	var found []Outage
	from := operations[0].start
	for _, at := range append(times, last) {
		found = append(found, Outage{Start: from, End: at})
		from = at
	}
	return found
}
