package transport

import (
	"errors"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// maxStateKeys bounds the memory and log lines that peers with arbitrary IDs can
// cause. It is far above any cluster's size.
const maxStateKeys = 256

// stateLog logs changes in the connection state of each peer. It suppresses repeats, because a dead
// peer is dialed many times per second. Connects and disconnects are logged at debug level, and
// rejections as warnings.
type stateLog struct {
	log hclog.Logger

	mu struct {
		sync.Mutex
		// states holds the last logged error class for each key, or nil for connected. It has at
		// most maxStateKeys entries.
		states map[stateKey]error
	}
}

// stateKey is the key under which a connection state is tracked.
type stateKey struct {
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

// errorClasses lists the error classes. A change of class is logged; a repeat is not.
var errorClasses = []error{
	ErrWrongCluster, ErrWrongIdentity, ErrWrongNode, ErrUnknownPeer, ErrVersion, ErrBusy,
	ErrNoAddress, ErrMalformed, ErrConnLost,
}

// errUnreachable is the class of all other errors.
var errUnreachable = errors.New("peer is unreachable")

func newStateLog(log hclog.Logger) *stateLog {
	j := &stateLog{log: log}
	j.mu.states = make(map[stateKey]error)
	return j
}

// record records a connection state, where a nil err means connected, and logs it if
// it has changed. It ignores errors caused by closing this transport.
func (j *stateLog) record(r stateKey, err error, details ...any) {
	if errors.Is(err, ErrClosed) || !j.changed(r, errorClass(err)) {
		return
	}
	details = append([]any{"event", r.event, "stream", r.stream.String(), "peer", r.peer}, details...)
	if err == nil {
		j.log.Debug("connected to peer", details...)
		return
	}
	level := hclog.Warn
	if reason := errorClass(err); r.event == eventDial && (reason == errUnreachable || reason == ErrConnLost) {
		level = hclog.Debug
	}
	message := "no connection to peer"
	if r.event == eventAccept {
		message = "rejected incoming connection"
	}
	j.log.Log(level, message, append(details, "error", err)...)
}

// changed records the state for r and reports whether it differs from the previous one. It ignores
// new keys once there are maxStateKeys.
func (j *stateLog) changed(r stateKey, state error) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	previous, known := j.mu.states[r]
	if known && previous == state || !known && len(j.mu.states) >= maxStateKeys {
		return false
	}
	j.mu.states[r] = state
	return true
}

// errorClass returns the class of an error.
func errorClass(err error) error {
	if err == nil {
		return nil
	}
	for _, reason := range errorClasses {
		if errors.Is(err, reason) {
			return reason
		}
	}
	return errUnreachable
}
