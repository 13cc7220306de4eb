package propose

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSmallEntryWaitsForTheWritersOfTheLastOne(t *testing.T) {
	const ms, us = time.Millisecond, time.Microsecond
	for name, test := range map[string]struct {
		// The previous batch had last commands and completed after took.
		last int
		took time.Duration
		// New commands of the given size arrive at these times.
		come  []time.Duration
		bytes int
		goes  time.Duration
	}{
		"a lone writer":         {1, ms, []time.Duration{1010 * us}, 1, 1010 * us},
		"all come again":        {3, ms, []time.Duration{1010 * us, 1020 * us, 1300 * us}, 1, 1300 * us},
		"one stays away":        {3, ms, []time.Duration{1010 * us, 1020 * us}, 1, 2 * ms},
		"one more in between":   {1, ms, []time.Duration{500 * us, 1100 * us}, 1, 1100 * us},
		"after a slow entry":    {3, 50 * ms, []time.Duration{51 * ms}, 1, 50*ms + maxWriterWait},
		"behind a slow entry":   {3, 50 * ms, []time.Duration{ms}, 1, maxInFlightWait},
		"long after many":       {100, ms, []time.Duration{5 * ms}, 1, 5 * ms},
		"a large one meanwhile": {3, ms, []time.Duration{500 * us}, batchWindowBytes, 500 * us},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := New(nil), time.Now()
			p.window.proposed()
			time.AfterFunc(test.took, func() { p.window.completed(test.last, test.took) })
			for _, at := range test.come {
				time.AfterFunc(at, func() { p.proposals <- proposalOf(1, test.bytes) })
			}
			if batch, _ := p.gather(t.Context(), nil); len(batch) != len(test.come) || time.Since(began) != test.goes {
				t.Errorf("%s: %d go after %v, want all after %v", name, len(batch), time.Since(began), test.goes)
			}
		})
	}
}
