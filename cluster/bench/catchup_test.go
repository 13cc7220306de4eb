package main

import (
	"testing"
	"time"
)

func TestCatchUpCrossesTheDelayedLink(t *testing.T) {
	const roundTrip = 150 * time.Millisecond
	p := plan{options: Options{RoundTrip: time.Millisecond}}
	for _, name := range []string{"gstate", "etcd"} {
		figures, err := p.measureOnce(t.Context(), launch, name, experiment{run: catchUp(20, roundTrip), delayed: true}, 0)
		if err != nil || len(figures) != 1 || figures[0].Value < float64(roundTrip.Milliseconds()) {
			t.Errorf("%s: got %v, %v; want one figure of at least %v", name, figures, err, roundTrip)
		}
	}
}
