package cluster_test

import (
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/release"
)

func TestReleasedMetricsRemain(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		var names []string
		for _, metric := range v.Nodes[v.Leader()].Metrics() {
			names = append(names, strings.TrimSpace(fmt.Sprint(metric.Name, " ", metric.Kind, " ", metric.Label)))
			for _, sample := range metric.Samples {
				if sample.Label != "" {
					names = append(names, fmt.Sprintf("%s{%s=%q}", metric.Name, metric.Label, sample.Label))
				}
			}
		}
		release.Check(t, "testdata/released-metrics.txt", names)
	})
}
