package gstateotel_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/telemetry/gstateotel"
	"example.com/gstate/tree"
)

func TestWriteIsASpanBelowTheCallersSpan(t *testing.T) {
	all := []string{"gstate.queue", "gstate.forward", "gstate.apply"}
	for name, test := range map[string]struct {
		prepare func(c *clustertest.Cluster, id string)
		path    tree.Path
		status  codes.Code
		stages  []string
		failure string
	}{
		"applied":  {path: tree.Path{"a"}, status: codes.Unset, stages: all},
		"rejected": {path: tree.Path{"missing"}, status: codes.Error, stages: all, failure: "not_found"},
		"without a leader": {
			prepare: func(c *clustertest.Cluster, id string) { c.Partition(id); c.Advance(time.Minute) },
			path:    tree.Path{"a"}, status: codes.Error, stages: all[:1], failure: "no_leader",
		},
	} {
		t.Run(name, func(t *testing.T) {
			recorder := tracetest.NewSpanRecorder()
			provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				id := c.Followers()[0]
				if _, err := c.Node(id).Set(t.Context(), tree.Path{"a"}, 1); err != nil {
					t.Fatal(err)
				}
				c.SlowDisk(c.Leader(), 5*time.Millisecond)
				if test.prepare != nil {
					test.prepare(c, id)
				}
				recorder.Reset()
				ctx, request := provider.Tracer("test").Start(t.Context(), "request")
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				start := time.Now()
				_, err := c.Node(id).Update(ctx, test.path, 2)
				end, spans := time.Now(), recorder.Ended()
				c.Heal()
				if len(spans) == 0 {
					t.Fatalf("no spans; the write returned %v", err)
				}

				write := spans[len(spans)-1]
				if write.Name() != "gstate.write" || !write.Parent().Equal(request.SpanContext()) || write.Status().Code != test.status {
					t.Errorf("span %s below %v with status %v; the write returned %v", write.Name(), write.Parent(), write.Status(), err)
				}
				if !end.After(start) || !write.StartTime().Equal(start) || !write.EndTime().Equal(end) {
					t.Errorf("the span lasts from %v to %v, the call from %v to %v", write.StartTime(), write.EndTime(), start, end)
				}
				attributes := attribute.NewSet(write.Attributes()...)
				failure, _ := attributes.Value("error.type")
				if sent := len(test.stages) > 1; sent != attributes.HasValue("gstate.write.id") || failure.AsString() != test.failure {
					t.Errorf("attributes: %v", write.Attributes())
				}
				var stages []string
				reached := start
				for _, span := range spans[:len(spans)-1] {
					stages = append(stages, span.Name())
					if !span.Parent().Equal(write.SpanContext()) || !span.StartTime().Equal(reached) || span.EndTime().Before(reached) {
						t.Errorf("%s lasts from %v to %v, and the previous stage ended at %v", span.Name(), span.StartTime(), span.EndTime(), reached)
					}
					reached = span.EndTime()
				}
				if !slices.Equal(stages, test.stages) || !reached.Equal(end) {
					t.Errorf("stages %v until %v, want %v until %v", stages, reached, test.stages, end)
				}
			}, func(config *cluster.Config) { config.Trace = gstateotel.Trace(provider) })
		})
	}
}
