package world

import (
	"errors"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// Cause is a condition under which a node may stop itself; see "Why a node stops" in docs/runbooks.md. A fault
// justifies only the stops of its own cause, so that it cannot hide a wrong stop for another reason.
type Cause string

// The causes of stops.
const (
	BadStorage  Cause = "a failed disk or a damaged file"
	removal     Cause = "its removal"
	ForeignData Cause = "state from another bootstrap"
	Duplicate   Cause = "another process that is the member"

	divergence       Cause = "a hardware fault that alters its state"
	misconfiguration Cause = "a wrong configuration"
)

// causeOf returns the cause that the error of a stopped node claims.
func causeOf(err error) Cause {
	switch {
	case errors.Is(err, cluster.ErrDiverged):
		return divergence
	case errors.Is(err, cluster.ErrRemoved):
		return removal
	case errors.Is(err, cluster.ErrWrongIdentity):
		return ForeignData
	case errors.Is(err, cluster.ErrExists):
		return Duplicate
	case errors.Is(err, cluster.ErrPeersMismatch), errors.Is(err, cluster.ErrJoinDenied), errors.Is(err, cluster.ErrAddressInUse):
		return misconfiguration
	}
	return BadStorage // storage errors have no common sentinel
}

// AllowStop lets the nodes stop for one cause until Readmit.
func (f *Fleet) AllowStop(cause Cause, ids ...string) {
	f.state.Lock()
	defer f.state.Unlock()
	for _, id := range ids {
		f.state.allowed[id] = cause
	}
}

// Readmit undoes AllowStop.
func (f *Fleet) Readmit(id string) {
	f.state.Lock()
	defer f.state.Unlock()
	delete(f.state.allowed, id)
}

// crashed records that a node stopped by itself or failed to open.
func (f *Fleet) crashed(id string, err error) {
	f.state.Lock()
	defer f.state.Unlock()
	if f.justifiesLocked(id, causeOf(err)) {
		f.state.gaveUp++
		return
	}
	f.state.crashes = append(f.state.crashes, nodes.Crash{Node: id, Status: describeStop(err), Log: "none"})
}

// justifiesLocked reports whether a fault has given a node the cause to stop.
func (f *Fleet) justifiesLocked(id string, cause Cause) bool {
	switch cause {
	case f.state.allowed[id]:
		return true
	case removal:
		return f.state.members.dismissed[id]
	case BadStorage:
		return f.state.excuses[id].Holds()
	case ForeignData, misconfiguration:
		return f.state.originals[id] != nil // a flipped bit can change a name in the identity file
	}
	return false
}

// CheckStop reports the stop of a node outside the fleet, unless it has the allowed cause, which may be
// empty. err is the result of Node.Err.
func (w *World) CheckStop(name string, err error, allowed Cause) {
	if err != nil && causeOf(err) != allowed {
		w.reportStop(name, describeStop(err))
	}
}

func describeStop(err error) string {
	return fmt.Sprintf("stopped without %s, with the error: %v", causeOf(err), err)
}

func (w *World) reportStop(name, description string) {
	w.Violate("no node stops without a reason", "%s %s; want it to keep running", name, description)
}
