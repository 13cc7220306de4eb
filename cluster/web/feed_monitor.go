package web

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
)

// recheckInterval is how often an open stream of a feed looks for writes that may have changed its selection. It
// leaves a quarter of a second to send the new result within one second.
const recheckInterval = 750 * time.Millisecond

// errLeaderless ends a stream without an error event, which would keep clients from moving to another node.
var errLeaderless = errors.New("the node has had no leader for too long")

// feedMonitor looks after an open stream of a feed between its events. The service's function can read anything,
// so no watch can tell when its result changes. The monitor calls it again after any write, at a limited rate.
type feedMonitor struct {
	h  *handler
	id string
	// recheck authorizes the caller again, and end ends the stream after its current event.
	recheck func() error
	end     context.CancelCauseFunc
	// needsLeader is false if the watch itself requires a leader, and ends with an error event.
	needsLeader bool
	opened      time.Time

	// mu is held during a tick, and guards the fields below.
	mu sync.Mutex
	// timer is nil after stop.
	timer *time.Timer
	// earlier and last are the node's revisions at the two previous ticks.
	earlier, last uint64
}

// start announces the stream in header, and begins to monitor it. The caller was last authorized at revision or
// later.
func (m *feedMonitor) start(header http.Header, milestones *nodehook.Milestones, revision uint64) {
	m.id, m.opened = rand.Text(), time.Now()
	m.h.feed.streams.Store(m.id, milestones)
	header.Set(api.StreamHeader, m.id)
	header.Set(api.KeepAliveHeader, strconv.FormatInt(max(m.h.cfg.KeepAlive.Milliseconds(), 1), 10))
	header.Set(api.ViewsHeader, strconv.FormatBool(m.h.feed.hasViews()))
	const expose = "Access-Control-Expose-Headers"
	if header.Get("Access-Control-Allow-Origin") != "" { // also if the service's own middleware has allowed the origin
		header.Add(expose, api.KeepAliveHeader+", "+api.StreamHeader+", "+api.ViewsHeader)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.earlier, m.last, m.timer = revision, revision, time.AfterFunc(recheckInterval, m.tick)
}

func (m *feedMonitor) tick() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timer == nil {
		return
	}
	next := recheckInterval
	if m.needsLeader {
		elapsed, limit := nodehook.Open(m.h.node.Internals()).Leaderless()
		// A new stream lasts that long too, or the clients of a cluster without a quorum would reconnect without a pause.
		next = min(next, limit-min(elapsed, time.Since(m.opened)))
	}
	if next <= 0 {
		m.end(errLeaderless)
		return
	}
	m.timer.Reset(next)
	// Two ticks follow each write, because the function may read a cluster.View or a cache that lags behind the tree.
	revision := m.h.gate.Revision()
	written := revision != m.earlier
	m.earlier, m.last = m.last, revision
	if written {
		err := m.recheck()
		if err != nil {
			m.end(err)
		}
	}
}

// stop waits for a tick that is running. m may be nil.
func (m *feedMonitor) stop() {
	if m == nil {
		return
	}
	m.h.feed.streams.Delete(m.id)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.timer.Stop()
	m.timer = nil
}
