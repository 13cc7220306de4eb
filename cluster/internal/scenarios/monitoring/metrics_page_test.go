package monitoring

import (
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/generated"
)

// metricTables lists the tables of docs/metrics.md. Each has the metrics from its first one to that of the next table.
var metricTables = []struct{ name, first string }{
	{"writes", "gstate_write_seconds"},
	{"members", "gstate_conflict"},
	{"zones", "gstate_zone_info"},
	{"state", "gstate_revision"},
	{"memory", "gstate_memory_budget_bytes"},
	{"storage", "gstate_log_write_seconds"},
	{"history", "gstate_history_oldest_revision"},
	{"backups", "gstate_backup_age_seconds"},
	{"mirrors", "gstate_mirrors"},
	{"network", "gstate_certificate_expiry_timestamp_seconds"},
	{"runtime", "gstate_log_lines_dropped_total"},
	{"recipes", "gstate_recipe_paths"},
}

func TestEachMetricIsDocumented(t *testing.T) {
	var metrics []cluster.Metric
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		metrics = append(v.Nodes["a"].Metrics(), recipe.NewMonitor(v.Nodes["a"]).Metrics()...)
	})
	for _, table := range slices.Backward(metricTables) {
		first := slices.IndexFunc(metrics, func(m cluster.Metric) bool { return m.Name == table.first })
		if first < 0 {
			t.Fatalf("a node does not report %s in the order of the tables", table.first)
		}
		var rows [][]string
		for _, m := range metrics[first:] {
			if !strings.HasSuffix(m.Help, ".") || m.Kind == cluster.Counter != strings.HasSuffix(m.Name, "_total") {
				t.Errorf("help must be a sentence, and only counters end in _total: %+v", m)
			}
			label := ""
			if m.Label != "" {
				label = "`" + m.Label + "`"
			}
			rows = append(rows, []string{"`" + m.Name + "`", string(m.Kind), label, m.Help})
		}
		generated.Block(t, "docs/metrics.md", table.name, generated.Table([]string{"Metric", "Type", "Label", "Description"}, rows))
		metrics = metrics[:first]
	}
	if len(metrics) > 0 {
		t.Errorf("%s precedes the first table", metrics[0].Name)
	}
}
