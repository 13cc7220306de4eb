package web

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// reportIdentity adds the cluster's identity to a response and returns it, if the node has one.
func (h *handler) reportIdentity(w http.ResponseWriter) (identity string) {
	identity = h.node.Identity()
	if identity != "" {
		w.Header().Set(api.IdentityHeader, identity)
	}
	return identity
}

// status serves the local node's status, even if the node has stopped.
func (h *handler) status(_ context.Context, c *call) error {
	c.permit.Pin() // the response has no items
	s := h.node.Status()
	body := api.Status{
		ID:            s.ID,
		Cluster:       s.Cluster,
		Identity:      s.Identity,
		Zone:          s.Zone,
		Role:          string(s.Role),
		Leader:        s.Leader,
		Term:          s.Term,
		Ready:         s.Ready,
		Revision:      s.Revision,
		Digest:        s.Digest.String(),
		Remembered:    s.Remembered,
		Items:         s.Items,
		Level:         s.Level,
		KnownLevel:    s.KnownLevel,
		LevelHeldBack: s.LevelHeldBack,
		CommitIndex:   s.CommitIndex,
		AppliedIndex:  s.AppliedIndex,
		SnapshotIndex: s.SnapshotIndex,
		DiskFree:      s.DiskFree,
		DiskLow:       s.DiskLow,
		Conflict:      s.Conflict,
		Upstream:      s.Upstream,
		Staleness:     s.Staleness.Seconds(),
	}
	if b := s.Backup; b.Every > 0 {
		body.Backup = api.BackupStatus{
			Every: b.Every.Seconds(), Age: b.Age.Seconds(), Name: b.Name, Taken: b.Taken.UTC(), Revision: b.Revision,
			Problem: b.Problem, RetentionProblem: b.RetentionProblem,
		}
	}
	body.ServesStoredState, body.Progress = s.ServesStoredState, s.Progress
	body.SchedulingDelay = s.SchedulingDelay.Seconds()
	if s.NotReady != nil {
		body.NotReady = s.NotReady.Error()
	}
	body.Memory = api.Memory(h.node.Memory())
	body.MemoryWarning = h.memoryWarning(body.Memory)
	body.WorkMemory = api.WorkMemory(h.node.WorkMemory())
	body.Mirrors = h.ownMirrors(s.ID)
	if s.Err != nil {
		body.Error = s.Err.Error()
	}
	return respond(c.w, http.StatusOK, body)
}

// health serves the liveness probe.
func (h *handler) health(_ context.Context, c *call) error {
	if err := h.stoppedErr(); err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, map[string]string{"status": "ok"})
}

// ready serves the readiness probe.
func (h *handler) ready(_ context.Context, c *call) error {
	if err := h.node.Status().NotReady; err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, map[string]string{"status": "ready"})
}

// stoppedErr returns an error if the node has stopped. It is much cheaper than Node.Status.
func (h *handler) stoppedErr() error {
	select {
	case <-h.node.Done():
		if reason := h.node.Err(); reason != nil {
			return fmt.Errorf("%w: it stopped after a failure: %v", cluster.ErrClosed, reason)
		}
		return cluster.ErrClosed
	default:
		return nil
	}
}

// textFormat is the media type of the Prometheus text exposition format.
const textFormat = "text/plain; version=0.0.4; charset=utf-8"

// metrics serves the node's metrics. It also works on a stopped node, to help diagnose the failure.
func (h *handler) metrics(_ context.Context, c *call) error {
	c.permit.Pin() // the response has no items
	var text strings.Builder
	all := c.rights(Read, nil) || c.rights(Metrics, nil)
	for _, metric := range h.node.Metrics() {
		if all {
			writeMetric(&text, metric)
		} else if !revealsSize(metric.Name) {
			writeMetric(&text, c.withReadablePaths(metric))
		}
	}
	if all { // even their totals describe the recipes of other callers
		for _, metric := range h.recipeMetrics() {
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
