package transport

import (
	"errors"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// maxRelations bounds the memory and log lines that peers with arbitrary IDs can
// cause. It is far above any cluster's size.
const maxRelations = 256

// journal logs changes in the connection state of each peer. It suppresses repeats, because a dead
// peer is dialed many times per second. Connects and disconnects are logged at debug level, and
// rejections as warnings.
type journal struct {
	log hclog.Logger

	mu struct {
		sync.Mutex

		// states holds the last logged error class for each key, or nil for connected. It has at
		// most maxRelations entries.
		states map[relation]error
	}
}

// relation is the key under which a connection state is tracked.
type relation struct {
	// event is eventDial or eventAccept.
	event  string
	stream streamType

	// peer is the remote node's ID, or empty if the handshake did not provide one.
	peer string
}

// Values of the "event" log field.
const (
	eventDial   = "dial"
	eventAccept = "accept"
)

// reasons lists the error classes. A change of class is logged; a repeat is not.
var reasons = []error{
	ErrWrongCluster, ErrWrongNode, ErrUnknownPeer, ErrVersion, ErrBusy,
	ErrNoAddress, ErrMalformed, ErrConnLost,
}

// errUnreachable is the class of all other errors.
var errUnreachable = errors.New("peer is unreachable")

func newJournal(log hclog.Logger) *journal {
	j := &journal{log: log}
	j.mu.states = make(map[relation]error)
	return j
}

// note records a connection state, where a nil err means connected, and logs it if
// it has changed. It ignores errors caused by closing this transport.
func (j *journal) note(r relation, err error, details ...any) {
	if errors.Is(err, ErrClosed) || !j.changed(r, reasonOf(err)) {
		return
	}
	details = append([]any{"event", r.event, "stream", r.stream.String(), "peer", r.peer}, details...)
	if err == nil {
		j.log.Debug("connected to peer", details...)
		return
	}
	level := hclog.Warn
	if reason := reasonOf(err); r.event == eventDial && (reason == errUnreachable || reason == ErrConnLost) {
		level = hclog.Debug
	}
	message := "no connection to peer"
	if r.event == eventAccept {
		message = "rejected incoming connection"
	}
	j.log.Log(level, message, append(details, "error", err)...)
}

// changed records the state for r and reports whether it differs from the previous one. It ignores
// new keys once there are maxRelations.
func (j *journal) changed(r relation, state error) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	former, known := j.mu.states[r]
	if known && former == state || !known && len(j.mu.states) >= maxRelations {
		return false
	}
	j.mu.states[r] = state
	return true
}

// reasonOf returns the class of an error.
func reasonOf(err error) error {
	if err == nil {
		return nil
	}
	for _, reason := range reasons {
		if errors.Is(err, reason) {
			return reason
		}
	}
	return errUnreachable
}
