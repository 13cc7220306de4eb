package main

import (
	"slices"
	"testing"
	"time"
)

func TestAWriteThatIsPassedOverWaitsForTheNext(t *testing.T) {
	acknowledged := []Stamp{{Number: 0, At: 10}, {Number: 1, At: 20}, {Number: 2, At: 30}}
	told := []Stamp{{0, 0, 9}, {0, 1, 8}, {1, 0, 21}, {2, 0, 37}, {2, 1, 35}}
	waits := make([]time.Duration, len(acknowledged))
	if err := lengthen(waits, acknowledged, told, 2); err != nil || !slices.Equal(waits, []time.Duration{0, 15, 7}) {
		t.Errorf("waits %v, error %v", waits, err)
	}
	if err := lengthen(waits, acknowledged, told[:4], 2); err == nil {
		t.Error("no error, though a watcher was never told of the last write")
	}
}
