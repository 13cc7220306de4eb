package web

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/cluster"
)

// textFormat is the media type of the Prometheus text exposition format.
const textFormat = "text/plain; version=0.0.4; charset=utf-8"

// metrics serves the node's metrics. It also works on a stopped node, to help diagnose the failure.
func (h *handler) metrics(_ context.Context, c *call) error {
	var text strings.Builder
	all := c.rights(Read, nil) || c.rights(Metrics, nil)
	for _, metric := range h.node.Metrics() {
		if all || !revealsSize(metric.Name) {
			writeMetric(&text, metric)
		}
	}
	writeHeader(c.w, http.StatusOK, textFormat, text.Len())
	_, _ = io.WriteString(c.w, text.String())
	return nil
}

// revealsSize reports whether a metric depends on the size of the stored values. A caller
// could derive the length of another caller's value from a change in it. The unit in the
// name decides, so that future metrics are covered.
func revealsSize(name string) bool {
	return slices.ContainsFunc(strings.Split(name, "_"), func(word string) bool {
		return word == "bytes" || word == "items" || word == "objects" || word == "ratio"
	})
}

// writeMetric appends a metric with its samples.
func writeMetric(text *strings.Builder, m cluster.Metric) {
	text.WriteString("# HELP " + m.Name + " " + helpEscapes.Replace(m.Help) + "\n")
	text.WriteString("# TYPE " + m.Name + " " + string(m.Kind) + "\n")
	for _, sample := range m.Samples {
		var label string
		if m.Label != "" {
			label = m.Label + `="` + labelEscapes.Replace(sample.Label) + `"`
		}
		if m.Kind != cluster.Histogram {
			writeValue(text, m.Name, label, sample.Value)
			continue
		}
		var count uint64
		for _, bucket := range sample.Buckets {
			count = bucket.Count
			bound := `le="` + number(bucket.UpTo) + `"`
			if label != "" {
				bound = label + "," + bound
			}
			writeValue(text, m.Name+"_bucket", bound, float64(count))
		}
		writeValue(text, m.Name+"_sum", label, sample.Value)
		writeValue(text, m.Name+"_count", label, float64(count))
	}
}

// writeValue appends one line.
func writeValue(text *strings.Builder, name, labels string, value float64) {
	text.WriteString(name)
	if labels != "" {
		text.WriteString("{" + labels + "}")
	}
	text.WriteString(" " + number(value) + "\n")
}

// number formats a sample value. Infinity becomes +Inf, as the format requires.
func number(value float64) string { return strconv.FormatFloat(value, 'g', -1, 64) }

// The escapes of a help text and of a label value.
var (
	helpEscapes  = strings.NewReplacer(`\`, `\\`, "\n", `\n`)
	labelEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
)
