package recipe

import (
	"math"
	"slices"

	"example.com/gstate/cluster"
)

// OtherPaths is the label under which a [Monitor] reports together the recipes that have no sample of their own. Its
// value is their sum, or for a duration their maximum. It is not the text of any path.
const OtherPaths = "(other)"

const (
	// firstNamed recipes of a kind have their own samples. They are chosen by path and not by load, because each change of
	// the choice adds series to the monitoring system.
	firstNamed = 100
	// worstNamed more have their own for each gauge that shows trouble.
	worstNamed = 20
	// maxLabelBytes is the longest path that becomes a label.
	maxLabelBytes = 512
)

// gauge defines a metric with a sample for each recipe, whose state is an R.
type gauge[R any] struct {
	name, help string
	// value returns NaN for no sample.
	value func(R) float64
	// maximum makes OtherPaths the maximum instead of the sum.
	maximum bool
	// trouble, if not 0, is the value from which a recipe competes for samples of its own.
	trouble float64
}

// series selects a bounded number of the recipes of one kind, and combines the others.
type series[R any] struct {
	gauges []gauge[R]
	first  []namedReading[R]
	// worst has, for each gauge, the recipes with its highest values in descending order.
	worst [][]namedReading[R]
	// others has, for each gauge, the combined value of the grouped recipes.
	others  []float64
	grouped int
}

type namedReading[R any] struct {
	path    string
	reading R
}

func newSeries[R any](gauges []gauge[R]) *series[R] {
	return &series[R]{gauges: gauges, worst: make([][]namedReading[R], len(gauges)), others: make([]float64, len(gauges))}
}

func (s *series[R]) add(path string, reading R) {
	r := namedReading[R]{path, reading}
	if len(path) > maxLabelBytes {
		s.group(reading)
		return
	} else if len(s.first) < firstNamed {
		s.first = append(s.first, r)
		return
	}
	for i, g := range s.gauges {
		if g.trouble == 0 || g.value(r.reading) < g.trouble {
			continue
		}
		at := len(s.worst[i])
		for at > 0 && g.value(s.worst[i][at-1].reading) < g.value(r.reading) {
			at--
		}
		if s.worst[i] = slices.Insert(s.worst[i], at, r); len(s.worst[i]) <= worstNamed {
			return
		}
		r, s.worst[i] = s.worst[i][worstNamed], s.worst[i][:worstNamed] // it may still be among the worst of the next gauge
	}
	s.group(r.reading)
}

func (s *series[R]) group(reading R) {
	s.grouped++
	for i, g := range s.gauges {
		switch value := g.value(reading); {
		case math.IsNaN(value):
		case g.maximum:
			s.others[i] = max(s.others[i], value)
		default:
			s.others[i] += value
		}
	}
}

func (s *series[R]) metrics() (metrics []cluster.Metric) {
	named := slices.Concat(s.first, slices.Concat(s.worst...))
	for i, g := range s.gauges {
		var samples []cluster.Sample
		for _, r := range named {
			if value := g.value(r.reading); !math.IsNaN(value) {
				samples = append(samples, cluster.Sample{Label: r.path, Value: value})
			}
		}
		if s.grouped > 0 {
			samples = append(samples, cluster.Sample{Label: OtherPaths, Value: s.others[i]})
		}
		metrics = append(metrics, cluster.Metric{Name: g.name, Help: g.help, Kind: cluster.Gauge, Label: "path", Samples: samples})
	}
	return metrics
}
