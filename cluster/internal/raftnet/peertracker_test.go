package raftnet

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// TestOutageDuringAnEarlierLeadershipExpires checks that a stale outage is dropped: another
// leader has since logged its end.
func TestOutageDuringAnEarlierLeadershipExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		c := &peerTracker{log: hclog.New(&hclog.LoggerOptions{Output: &out}), warnAfter: time.Second}
		outage := func() {
			for range 3 {
				c.record("b", 0, errors.New("connection refused"))
				time.Sleep(time.Second)
			}
		}
		outage()
		time.Sleep(time.Hour)
		c.record("b", 7, nil)
		outage()
		c.record("b", 8, nil)
		text := out.String()
		if strings.Count(text, "member is unreachable") != 2 || strings.Count(text, "member is reachable again") != 1 {
			t.Errorf("the log says\n%s", text)
		}
	})
}
