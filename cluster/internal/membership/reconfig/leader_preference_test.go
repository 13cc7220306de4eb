package reconfig

import (
	"testing"
	"time"
)

func TestVoterThatIsSlowWheneverItLeadsDeclinesForLonger(t *testing.T) {
	var p preference
	now := time.Now()
	for _, want := range []time.Duration{time.Minute, 5 * time.Minute, 25 * time.Minute, time.Hour, time.Hour} {
		p.gaveUp(trialTime-time.Second, now)
		now = now.Add(want)
		if !p.declines(leaderZones{}, now.Add(-time.Second)) || p.declines(leaderZones{}, now) {
			t.Fatalf("the voter declines for %v, want %v", p.declining, want)
		}
	}
	p.gaveUp(trialTime, now)
	if p.declines(leaderZones{}, now) {
		t.Error("the voter declines although it has led for long enough")
	}
}
