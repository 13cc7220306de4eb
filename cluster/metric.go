package cluster

import (
	"runtime/metrics"
	"time"
)

// Metric is something that a node measures, with its present values. It is made for
// any system that collects such: names, kinds and units are those of Prometheus.
type Metric struct {
	// Name ends with the unit: seconds, bytes, and _total for what only rises.
	Name string
	// Help says what it is, in a sentence.
	Help string
	Kind MetricKind
	// Label names what tells the samples apart, such as member. It is empty where
	// there is one sample alone.
	Label   string
	Samples []Sample
}

// MetricKind says how a metric is to be read.
type MetricKind string

// The kinds. Counters and histograms begin at 0 when the node is opened.
const (
	Counter   MetricKind = "counter"
	Gauge     MetricKind = "gauge"
	Histogram MetricKind = "histogram"
)

// Sample is one value of a metric.
type Sample struct {
	// Label is the value of the metric's label.
	Label string
	// Value is that of a counter or gauge, and the sum of all that a histogram has
	// counted.
	Value float64
	// Buckets are those of a histogram, with rising bounds. The last one has no
	// bound, and the count of all.
	Buckets []Bucket
}

// Bucket is how many of the counted values are not above a bound.
type Bucket struct {
	UpTo  float64
	Count uint64
}

func counter(name, help string, value uint64) Metric {
	return Metric{Name: name, Help: help, Kind: Counter, Samples: []Sample{{Value: float64(value)}}}
}

func gauge[N int | int64 | uint64 | float64](name, help string, value N) Metric {
	return Metric{Name: name, Help: help, Kind: Gauge, Samples: []Sample{{Value: float64(value)}}}
}

// timestamp is a gauge of a time. Prometheus wants the time at which something happened
// or will, and not how long ago that is.
func timestamp(name, help string, at time.Time) Metric {
	return gauge(name, help, float64(at.UnixMilli())/1000)
}

// state is a gauge that is 1 or 0.
func state(name, help string, is bool) Metric {
	if is {
		return gauge(name, help, 1)
	}
	return gauge(name, help, 0)
}

func distribution(name, help string, counted Sample) Metric {
	return Metric{Name: name, Help: help, Kind: Histogram, Samples: []Sample{counted}}
}

// runtimeMetrics are those of the whole process.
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
