package gstateprom_test

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	model "github.com/prometheus/client_model/go"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/telemetry/gstateprom"
	"example.com/gstate/tree"
)

// gather converts a registry's output back into gstate's types.
func gather(t *testing.T, registry *prometheus.Registry) map[string]cluster.Metric {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	metrics := map[string]cluster.Metric{}
	for _, family := range families {
		metric := cluster.Metric{Name: family.GetName(), Help: family.GetHelp(), Kind: cluster.MetricKind(strings.ToLower(family.GetType().String()))}
		for _, m := range family.Metric {
			sample := cluster.Sample{Value: m.GetGauge().GetValue() + m.GetCounter().GetValue() + m.GetHistogram().GetSampleSum()}
			for _, label := range m.Label {
				metric.Label, sample.Label = label.GetName(), label.GetValue()
			}
			if family.GetType() == model.MetricType_HISTOGRAM {
				for _, bucket := range m.Histogram.Bucket {
					sample.Buckets = append(sample.Buckets, cluster.Bucket{UpTo: bucket.GetUpperBound(), Count: bucket.GetCumulativeCount()})
				}
				sample.Buckets = append(sample.Buckets, cluster.Bucket{UpTo: math.Inf(1), Count: m.Histogram.GetSampleCount()})
			}
			metric.Samples = append(metric.Samples, sample)
		}
		metrics[metric.Name] = metric
	}
	return metrics
}

func TestRegistryReportsTheMetricsOfAFollowerThatBecameLeader(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		first := c.Leader()
		registries := map[string]*prometheus.Registry{}
		for _, id := range c.Followers() {
			registries[id] = prometheus.NewPedanticRegistry()
			registries[id].MustRegister(gstateprom.NewCollector(c.Node(id)))
		}
		c.Kill(first)
		id := c.Leader()
		node := c.Node(id)
		queue, _ := recipe.NewQueue(node, tree.Path{"a\n\"b"}, recipe.QueueConfig{})
		if _, err := queue.Put(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()

		got := gather(t, registries[id])
		if n := len(got["gstate_member_lag_entries"].Samples); n != 2 {
			t.Errorf("the lag of %d members is reported, want 2", n)
		}
		for _, want := range append(node.Metrics(), recipe.NewMonitor(node).Metrics()...) {
			// The memory of the process changes between the two calls.
			varies := strings.HasPrefix(want.Name, "gstate_go_") || strings.HasPrefix(want.Name, "gstate_memory_")
			slices.SortFunc(want.Samples, func(a, b cluster.Sample) int { return strings.Compare(a.Label, b.Label) })
			if len(got[want.Name].Samples) != len(want.Samples) || len(want.Samples) > 0 && !varies && !reflect.DeepEqual(got[want.Name], want) {
				t.Errorf("got %+v, want %+v", got[want.Name], want)
			}
		}
	})
}

func TestSeveralNodesShareARegistry(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		registry := prometheus.NewPedanticRegistry()
		for _, id := range c.IDs() {
			prometheus.WrapRegistererWith(prometheus.Labels{"node": id}, registry).MustRegister(gstateprom.NewCollector(c.Node(id)))
		}
		c.Kill(c.Followers()[0])
		if n := len(gather(t, registry)["gstate_term"].Samples); n != 3 {
			t.Errorf("%d nodes report their term, want 3, including the stopped one", n)
		}
	})
}
