package outbox

import (
	"testing"
	"time"

	"example.com/gstate/fsm/protocol"
)

// TestSessionDoesNotEndBetweenItsRefreshes covers a lease TTL longer than the session's own. If the
// session expired, the node would open a new one and stop refreshing the session that owns its
// items.
func TestSessionDoesNotEndBetweenItsRefreshes(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, time.Hour, 24 * time.Hour, 30 * 24 * time.Hour} {
		if pause := keepaliveInterval(ttl); 2*pause >= min(ttl, protocol.SessionTTL*time.Millisecond) {
			t.Errorf("a session with a TTL of %v is refreshed every %v", ttl, pause)
		}
	}
}
