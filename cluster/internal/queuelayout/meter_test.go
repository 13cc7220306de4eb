package queuelayout

import (
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/tree"
)

func TestASteadyRateStaysSteadyAndThenFades(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		path := tree.Path{"q"}
		for second := range 200 {
			m.count(path, put, time.Now())
			time.Sleep(time.Second)
			if r, _ := m.Rates(path); second >= 60 && r.Put != 1 {
				t.Fatalf("after %d s: %+v", second, r)
			}
		}
		time.Sleep(window)
		if r, ok := m.Rates(path); !ok || r.Put != 0 || len(m.Active()) != 1 {
			t.Errorf("idle: %+v, %v, %v", r, ok, m.Active())
		}
		if time.Sleep(retention); len(m.Active()) != 0 {
			t.Error("the queue is listed for ever")
		}
	})
}
