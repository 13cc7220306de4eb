package transport

import (
	"errors"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// maxRelations bounds the memory and log lines that peers with arbitrary IDs can
// cause. It is far above any cluster's size.
const maxRelations = 256

// journal logs changes in the connection state of each peer. It suppresses repeats,
// because a dead peer is dialed many times per second. Connects and disconnects are
// logged at debug level, and rejections as warnings.
type journal struct {
	log hclog.Logger

	mu struct {
		sync.Mutex

		// states holds the reason last logged for each relation; nil stands for
		// good. At most maxRelations.
		states map[relation]error
	}
}

// relation identifies a connection state that the journal tracks.
type relation struct {
	// event names what is tried, as it is logged.
	event  string
	stream streamType

	// peer is the node's id, or empty for a peer that did not say who it is.
	peer string
}

// events of the log.
const (
	eventDial   = "dial"
	eventAccept = "accept"
)

// reasons are the errors between which a change is worth a line; all others
// count as one.
var reasons = []error{
	ErrWrongCluster, ErrWrongNode, ErrUnknownPeer, ErrVersion, ErrBusy,
	ErrNoAddress, ErrMalformed, ErrConnLost,
}

// errUnreachable stands for the errors that are none of the reasons.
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

// changed records the state of a relation and reports whether it is a new one.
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
