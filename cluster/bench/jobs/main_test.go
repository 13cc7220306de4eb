package main

import (
	"context"
	"io"
	"strings"
	"testing"
)

func TestRunMeasuresGstate(t *testing.T) {
	var out strings.Builder
	if err := run(t.Context(), strings.Fields("-systems work,take -workers 6 -jobs 50 -delays 3 -rounds 1"), &out); err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{"| jobs per second, 6 workers |", "| put to start, median, ms |"} {
		if !strings.Contains(out.String(), row) {
			t.Errorf("the output lacks %q:\n%s", row, &out)
		}
	}
}

func TestBadFlagsAreRejected(t *testing.T) {
	for args, want := range map[string]string{
		"":                         "-postgres",
		"-systems asynq":           "unknown system",
		"-systems take -workers 4": "multiple of 3",
		"-rounds 0":                "-rounds",
	} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", args, err, want)
		}
	}
}

// repeating is a system whose instances all start job 0.
type repeating struct{ system }

func (repeating) work(ctx context.Context, _, _ int, start func(job)) error {
	start(job{})
	<-ctx.Done()
	return nil
}

func TestRepeatedJobInvalidatesTheMeasurement(t *testing.T) {
	_, err := workOff(t.Context(), repeating{}, 3, 2, func(context.Context) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "job 0 started twice") {
		t.Fatalf("got %v", err)
	}
}

func TestTableHasMediansAndRatios(t *testing.T) {
	var all results
	for _, value := range []float64{900, 100, 300} {
		all.add("take", figure{"rate", value})
		all.add(reference, figure{"rate", 200})
	}
	if got, want := all.table([]string{"take", reference}), "| rate | 300 (1.50x) | 200 |\n"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end in %q", got, want)
	}
}
