// Package gstateprom exposes the metrics of an embedded node through a service's own
// Prometheus registry:
//
//	prometheus.MustRegister(gstateprom.NewCollector(node))
//
// It belongs to a separate module, so that a service that does not use it does not
// depend on the Prometheus client library.
package gstateprom

import (
	"github.com/prometheus/client_golang/prometheus"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
)

// NewCollector returns a collector of the metrics of node, with the names and labels
// that the HTTP API serves. Each scrape calls [cluster.Node.Metrics] and [recipe.Monitor.Metrics],
// which do not contact other members and also work after the node has stopped. Some labels are paths
// of the tree.
//
// A registry accepts one such collector. To register several nodes, give each its own
// label with [prometheus.WrapRegistererWith].
func NewCollector(node *cluster.Node) prometheus.Collector {
	c := &collector{node: node, recipes: recipe.NewMonitor(node), descriptions: map[string]*prometheus.Desc{}}
	for _, metric := range c.metrics() {
		var labels []string
		if metric.Label != "" {
			labels = []string{metric.Label}
		}
		c.descriptions[metric.Name] = prometheus.NewDesc(metric.Name, metric.Help, labels, nil)
	}
	return c
}

type collector struct {
	node    *cluster.Node
	recipes *recipe.Monitor
	// descriptions includes the metrics that have no samples yet, such as those that
	// only a leader reports, because a registry checks samples against them.
	descriptions map[string]*prometheus.Desc
}

func (c *collector) metrics() []cluster.Metric {
	return append(c.node.Metrics(), c.recipes.Metrics()...)
}

func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, description := range c.descriptions {
		out <- description
	}
}

func (c *collector) Collect(out chan<- prometheus.Metric) {
	for _, metric := range c.metrics() {
		description := c.descriptions[metric.Name]
		for _, sample := range metric.Samples {
			converted, err := convert(description, metric, sample)
			if err != nil {
				converted = prometheus.NewInvalidMetric(description, err)
			}
			out <- converted
		}
	}
}

func convert(description *prometheus.Desc, metric cluster.Metric, sample cluster.Sample) (prometheus.Metric, error) {
	var labels []string
	if metric.Label != "" {
		labels = []string{sample.Label}
	}
	switch metric.Kind {
	case cluster.Counter:
		return prometheus.NewConstMetric(description, prometheus.CounterValue, sample.Value, labels...)
	case cluster.Histogram:
		// The client library takes the +Inf bucket as the count.
		last := len(sample.Buckets) - 1
		buckets := make(map[float64]uint64, last)
		for _, bucket := range sample.Buckets[:last] {
			buckets[bucket.UpTo] = bucket.Count
		}
		return prometheus.NewConstHistogram(description, sample.Buckets[last].Count, sample.Value, buckets, labels...)
	default:
		return prometheus.NewConstMetric(description, prometheus.GaugeValue, sample.Value, labels...)
	}
}
