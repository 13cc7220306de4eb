package report

import (
	"math"
	"slices"
	"time"
)

// axis maps times to horizontal positions. It preserves order and overlap but compresses long gaps,
// so that operations of a few milliseconds are visible next to one from 30 s earlier.
type axis struct {
	moments []time.Duration
	places  []float64
}

// margin is the free space at each end of an axis, in percent.
const margin = 2

// newAxis returns an axis for intervals that start or end at the given moments.
func newAxis(moments []time.Duration) axis {
	moments = slices.Compact(slices.Sorted(slices.Values(moments)))
	a := axis{moments: moments, places: make([]float64, len(moments))}
	for i := 1; i < len(moments); i++ {
		gap := float64(moments[i]-moments[i-1]) / float64(time.Millisecond)
		a.places[i] = a.places[i-1] + 1 + math.Log1p(gap)
	}
	scale := 0.0
	if len(moments) > 1 {
		scale = (100 - 2*margin) / a.places[len(moments)-1]
	}
	for i := range a.places {
		a.places[i] = margin + scale*a.places[i]
	}
	return a
}

// place returns the position of t in percent of the width. Times outside the axis map to its edges.
func (a axis) place(t time.Duration) float64 {
	at, exact := slices.BinarySearch(a.moments, t)
	switch {
	case exact:
		return a.places[at]
	case at == 0:
		return 0
	case at == len(a.moments):
		return 100
	}
	part := float64(t-a.moments[at-1]) / float64(a.moments[at]-a.moments[at-1])
	return a.places[at-1] + part*(a.places[at]-a.places[at-1])
}

// labelGap is the least distance between labels, in percent. It leaves room for their text on a phone.
const labelGap = 18

type tick struct {
	Left float64
	Text string
}

// ticks returns as many labels as fit.
func (a axis) ticks() []tick {
	var ticks []tick
	next := 0.0
	for i, moment := range a.moments {
		if a.places[i] >= next && a.places[i] <= 100-labelGap/2 {
			ticks = append(ticks, tick{a.places[i], seconds(moment)})
			next = a.places[i] + labelGap
		}
	}
	return ticks
}
