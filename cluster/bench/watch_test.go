package main

import (
	"slices"
	"testing"
	"time"
)

func TestSkippedWriteCountsUntilTheNextEvent(t *testing.T) {
	acknowledged := []Timestamp{{Number: 0, At: 10}, {Number: 1, At: 20}, {Number: 2, At: 30}}
	events := []Timestamp{{0, 0, 9}, {0, 1, 8}, {1, 0, 21}, {2, 0, 37}, {2, 1, 35}}
	delays := make([]time.Duration, len(acknowledged))
	if err := raiseLatencies(delays, acknowledged, events, 2); err != nil || !slices.Equal(delays, []time.Duration{0, 15, 7}) {
		t.Errorf("delays %v, error %v", delays, err)
	}
	if err := raiseLatencies(delays, acknowledged, events[:4], 2); err == nil {
		t.Error("no error, though a watcher never received the last write")
	}
}
