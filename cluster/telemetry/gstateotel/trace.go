// Package gstateotel records the writes of an embedded node as OpenTelemetry spans:
//
//	config.Trace = gstateotel.Trace(otel.GetTracerProvider())
//
// It belongs to a separate module, so that a service that does not use it does not
// depend on OpenTelemetry.
package gstateotel

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/writes/outbox"
)

const scope = "example.com/gstate/cluster/telemetry/gstateotel"

// Trace returns a function for [cluster.Config].Trace that records each write as a
// span named gstate.write, below the span in the writer's context. The span has the
// attribute gstate.write.id if the write was sent, and an error status if the write
// failed, which includes a conflict. It then also has the attribute error.type, with the
// reason that gstate_write_failures_total counts. It holds no paths or values.
//
// The span has a child for each stage that the write reached: gstate.queue until the
// write is sent, gstate.forward until the leader reports the commit, and gstate.apply
// until the write is readable on this node. Reads are not traced.
//
// The spans are recorded on the writer's goroutine when the write completes, so
// provider should export them in batches.
func Trace(provider trace.TracerProvider) func(context.Context, cluster.WriteTrace) {
	tracer := provider.Tracer(scope)
	return func(ctx context.Context, write cluster.WriteTrace) {
		now := time.Now()
		ctx, span := tracer.Start(ctx, "gstate.write", trace.WithSpanKind(trace.SpanKindClient), trace.WithTimestamp(write.Queued))
		defer span.End(trace.WithTimestamp(now))
		if !span.IsRecording() {
			return
		}
		if write.ID != (cluster.WriteID{}) {
			span.SetAttributes(attribute.String("gstate.write.id", write.ID.String()))
		}
		if write.Err != nil {
			span.SetStatus(codes.Error, write.Err.Error())
			reason, _ := outbox.FailureReason(write.Err)
			span.SetAttributes(attribute.String("error.type", reason))
		}
		recordStages(ctx, tracer, write, now)
	}
}

// recordStages ends the stage that the write did not complete at now.
func recordStages(ctx context.Context, tracer trace.Tracer, write cluster.WriteTrace, now time.Time) {
	for _, stage := range []struct {
		name       string
		start, end time.Time
	}{
		{"gstate.queue", write.Queued, write.Sent},
		{"gstate.forward", write.Sent, write.Committed},
		{"gstate.apply", write.Committed, write.Applied},
	} {
		if stage.start.IsZero() {
			return
		}
		if stage.end.IsZero() {
			stage.end = now
		}
		_, span := tracer.Start(ctx, stage.name, trace.WithTimestamp(stage.start))
		span.End(trace.WithTimestamp(stage.end))
	}
}
