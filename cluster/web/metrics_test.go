package web_test

import (
	"math"
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestMetricsAreTextThatPrometheusReads(t *testing.T) {
	node := newFakeNode()
	node.mu.metrics = []cluster.Metric{
		{Name: "items", Help: "Items\nof \"all\" \\ kinds.", Kind: cluster.Gauge, Samples: []cluster.Sample{{Value: 1234567}}},
		{Name: "failures_total", Help: "Failures.", Kind: cluster.Counter, Label: "reason",
			Samples: []cluster.Sample{{Label: "busy", Value: 2}, {Label: "a\"b\\\n", Value: 0.5}}},
		{Name: "lag", Help: "Of nobody.", Kind: cluster.Gauge, Label: "member"},
		{Name: "write_seconds", Help: "Time.", Kind: cluster.Histogram, Label: "stage", Samples: []cluster.Sample{{
			Label: "queue", Value: 0.75, Buckets: []cluster.Bucket{{UpTo: 0.000064, Count: 1}, {UpTo: math.Inf(1), Count: 3}},
		}}},
		{Name: "apply_seconds", Help: "Time.", Kind: cluster.Histogram, Samples: []cluster.Sample{{
			Buckets: []cluster.Bucket{{UpTo: math.Inf(1)}},
		}}},
	}
	response := exchange{request: "GET /metrics"}.perform(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
	const want = `# HELP items Items\nof "all" \\ kinds.
# TYPE items gauge
items 1.234567e+06
# HELP failures_total Failures.
# TYPE failures_total counter
failures_total{reason="busy"} 2
failures_total{reason="a\"b\\\n"} 0.5
# HELP lag Of nobody.
# TYPE lag gauge
# HELP write_seconds Time.
# TYPE write_seconds histogram
write_seconds_bucket{stage="queue",le="6.4e-05"} 1
write_seconds_bucket{stage="queue",le="+Inf"} 3
write_seconds_sum{stage="queue"} 0.75
write_seconds_count{stage="queue"} 3
# HELP apply_seconds Time.
# TYPE apply_seconds histogram
apply_seconds_bucket{le="+Inf"} 0
apply_seconds_sum 0
apply_seconds_count 0
`
	got, _, _ := strings.Cut(readAll(t, response.Body), "# HELP gstate_recipe_") // the handler adds those
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if got := response.Header.Get("Content-Type"); response.StatusCode != 200 || !strings.HasPrefix(got, "text/plain; version=0.0.4") {
		t.Errorf("status %d, Content-Type %q", response.StatusCode, got)
	}
}

func TestMetricsOfARealNode(t *testing.T) {
	line := regexp.MustCompile(`^(# (HELP|TYPE) gstate_\w+ .+|gstate_\w+(\{[a-z]+="[^"]*"(,le="[^"]+")?\})? [-+.e0-9]+)$`)
	onReal(t, func(t *testing.T, node web.Backend) {
		text := readAll(t, exchange{request: "GET /metrics"}.perform(t, web.Handler(node, web.Config{Authorize: policy.Everyone})).Body)
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		for _, got := range lines {
			if !line.MatchString(got) {
				t.Errorf("%q", got)
			}
		}
		if !strings.Contains(text, "\ngstate_leading 1\n") || len(lines) < 200 {
			t.Errorf("%d lines, and none says that the node leads", len(lines))
		}
	})
}
