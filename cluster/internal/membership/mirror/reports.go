package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/fsm/protocol"
)

// Report is cluster.MirrorReport.
type Report struct {
	ID         string         `json:"id"`
	Member     string         `json:"member"`
	Address    string         `json:"address"`
	Version    string         `json:"version"`
	KnownLevel protocol.Level `json:"known_level"`
	Revision   uint64         `json:"revision"`
	Behind     uint64         `json:"behind"`
	Delay      time.Duration  `json:"delay_ns"`
	Zone       string         `json:"zone,omitempty"`
}

// maxVersionBytes bounds the text that a mirror can put into a report.
const maxVersionBytes = 256

// registry lists the mirrors that are connected.
type registry struct {
	mu      sync.Mutex
	mirrors map[*subscriber]struct{}
}

// subscriber is one mirror. The registry's mutex guards report and heard.
type subscriber struct {
	report Report
	// heard is the time of the last acknowledgement or completed snapshot.
	heard time.Time
	// position is the index that the mirror has once the data that is being sent has arrived.
	position atomic.Uint64
}

func (r *registry) add(report Report) *subscriber {
	report.ID = strings.ToValidUTF8(report.ID, "?")
	report.Version = strings.ToValidUTF8(report.Version[:min(len(report.Version), maxVersionBytes)], "?")
	if protocol.CheckZone(report.Zone) != nil {
		report.Zone = "" // it is only displayed, so the mirror is still served
	}
	s := &subscriber{report: report, heard: time.Now()}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mirrors[s] = struct{}{}
	return s
}

func (r *registry) remove(s *subscriber) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.mirrors, s)
}

func (r *registry) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.mirrors)
}

// update records a sign of life from a mirror, and changes its report.
func (r *registry) update(s *subscriber, change func(*Report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&s.report)
	s.heard = time.Now()
}

func (r *registry) silence(s *subscriber) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(s.heard)
}

// Reports returns the connected mirrors, sorted by ID.
func (s *Server) Reports() (reports []Report) {
	s.registry.mu.Lock()
	defer s.registry.mu.Unlock()
	for mirror := range s.registry.mirrors {
		report := mirror.report
		report.Delay = max(report.Delay, time.Since(mirror.heard)-s.Heartbeat) // an overdue acknowledgement
		reports = append(reports, report)
	}
	slices.SortFunc(reports, func(a, b Report) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Address, b.Address)) })
	return reports
}

// Positions returns the first entry that each mirror needs. Keeping the last entry that it has would block an erasure
// for as long as the cluster is idle. If that entry is gone when the mirror reconnects, checkHistory asks Reissued instead.
func (s *Server) Positions() (positions []uint64) {
	s.registry.mu.Lock()
	defer s.registry.mu.Unlock()
	for mirror := range s.registry.mirrors {
		if index := mirror.position.Load(); index > 0 {
			positions = append(positions, index+1)
		}
	}
	return positions
}

// ServeReports responds to peer.KindMirrors.
func (s *Server) ServeReports(context.Context, string, []byte) ([]byte, error) {
	return json.Marshal(s.Reports())
}

// KnownLevel returns the highest feature level that all connected mirrors support.
func (s *Server) KnownLevel() protocol.Level {
	level := protocol.Level(math.MaxUint64)
	for _, report := range s.Reports() {
		level = min(level, report.KnownLevel)
	}
	return level
}
