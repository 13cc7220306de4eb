package scenarios

import (
	"runtime"
	"slices"
	"testing"

	"example.com/gstate/cluster"
)

// Measured returns the value of a node's metric or, for a histogram, its sum and count.
func Measured(t *testing.T, node *cluster.Node, name, label string) (value float64, count uint64) {
	t.Helper()
	for _, metric := range node.Metrics() {
		for _, sample := range metric.Samples {
			if metric.Name == name && sample.Label == label {
				if n := len(sample.Buckets); n > 0 {
					count = sample.Buckets[n-1].Count
				}
				return sample.Value, count
			}
		}
	}
	t.Fatalf("there is no %s of %q", name, label)
	return 0, 0
}

// MetricValue returns the first sample of a node's metric.
func MetricValue(node *cluster.Node, name string) float64 {
	metrics := node.Metrics()
	return metrics[slices.IndexFunc(metrics, func(m cluster.Metric) bool { return m.Name == name })].Samples[0].Value
}

// AllocatedBy returns the bytes that the process allocates during work.
func AllocatedBy(work func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// Median sorts values and returns their median.
func Median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
