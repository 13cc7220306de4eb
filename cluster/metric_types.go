package cluster

import (
	"cmp"
	"math"
	"runtime/metrics"
	"time"

	"example.com/gstate/cluster/internal/histogram"
	"example.com/gstate/cluster/internal/peer"
)

// Metric is one of a node's metrics with its current samples. Names, kinds and
// units follow Prometheus conventions, but any monitoring system can use them.
type Metric struct {
	// Name is the metric's name, such as gstate_write_seconds. The names of counters
	// end in _total.
	Name string
	// Help is a short description.
	Help string
	// Kind is the metric's type.
	Kind MetricKind
	// Label is the name of the label that distinguishes the samples, such as
	// "member". It is empty if the metric has no label.
	Label string
	// Samples has one sample per label value. It may be empty.
	Samples []Sample
}

// MetricKind is the type of a metric, as defined by Prometheus.
type MetricKind string

// Values of [MetricKind]. A node's counters and histograms start at 0 when it is
// opened.
const (
	Counter   MetricKind = "counter"
	Gauge     MetricKind = "gauge"
	Histogram MetricKind = "histogram"
)

// Sample is one value of a metric.
type Sample struct {
	// Label is the value of the metric's label.
	Label string
	// Value is the value of a counter or gauge, or the sum of a histogram's
	// observations.
	Value float64
	// Buckets are a histogram's cumulative buckets, in ascending order. The last has
	// the bound +Inf and counts all observations.
	Buckets []Bucket
}

// Bucket is a cumulative histogram bucket.
type Bucket struct {
	// UpTo is the inclusive upper bound.
	UpTo float64
	// Count is the number of observations less than or equal to UpTo.
	Count uint64
}

func counter(name, help string, value uint64) Metric {
	return Metric{Name: name, Help: help, Kind: Counter, Samples: []Sample{{Value: float64(value)}}}
}

func gauge[N int | int64 | uint64 | float64](name, help string, value N) Metric {
	return Metric{Name: name, Help: help, Kind: Gauge, Samples: []Sample{{Value: float64(value)}}}
}

// timestamp returns a gauge of Unix time. Prometheus convention is to export the time of an event
// rather than its age.
func timestamp(name, help string, at time.Time) Metric {
	return gauge(name, help, float64(at.UnixMilli())/1000)
}

// boolGauge returns a gauge that is 1 for true and 0 for false.
func boolGauge(name, help string, is bool) Metric { return gauge(name, help, peer.Flag(is)) }

func distribution(name, help string, counted Sample) Metric {
	return Metric{Name: name, Help: help, Kind: Histogram, Samples: []Sample{counted}}
}

// runtimeMetrics returns the Go runtime's metrics, which cover the whole process.
func runtimeMetrics() []Metric {
	samples := []metrics.Sample{
		{Name: "/sched/goroutines:goroutines"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(samples)
	return []Metric{
		gauge("gstate_go_goroutines", "Goroutines in the process.", samples[0].Value.Uint64()),
		gauge("gstate_go_heap_bytes", "Heap memory held by live objects and by dead objects not yet collected.", samples[1].Value.Uint64()),
		gauge("gstate_go_memory_bytes", "Memory that the Go runtime has mapped from the operating system.", samples[2].Value.Uint64()),
		counter("gstate_go_gc_cycles_total", "Completed garbage collection cycles.", samples[3].Value.Uint64()),
	}
}

// durations returns the sample of a histogram of durations, in seconds, from 64 µs to 17 s.
func durations(h *histogram.Histogram) Sample { return buckets(h, 6, 24, 1e-6) }

// buckets returns cumulative buckets with upper bounds from 2^first to 2^last, scaled by unit.
// A nil histogram is empty.
func buckets(h *histogram.Histogram, first, last int, unit float64) (s Sample) {
	h = cmp.Or(h, new(histogram.Histogram))
	for exponent := first; exponent <= last; exponent++ {
		s.Buckets = append(s.Buckets, Bucket{UpTo: math.Ldexp(unit, exponent), Count: h.Cumulative(exponent)})
	}
	count, sum := h.Totals()
	s.Buckets, s.Value = append(s.Buckets, Bucket{UpTo: math.Inf(1), Count: count}), float64(sum)*unit
	return s
}
