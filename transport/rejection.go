package transport

import (
	"errors"
	"fmt"
)

// rejectionCode is the status of a handshake response. The numbers are part of the protocol.
type rejectionCode byte

const (
	accepted          rejectionCode = 0
	rejectedVersion   rejectionCode = 1
	rejectedCluster   rejectionCode = 2
	rejectedNode      rejectionCode = 3
	rejectedPeer      rejectionCode = 4
	rejectedBusy      rejectionCode = 5
	lastRejectionCode               = rejectedBusy
)

// rejectionErrors maps each code to its sentinel error.
var rejectionErrors = [lastRejectionCode + 1]error{
	rejectedVersion: ErrVersion,
	rejectedCluster: ErrWrongCluster,
	rejectedNode:    ErrWrongNode,
	rejectedPeer:    ErrUnknownPeer,
	rejectedBusy:    ErrBusy,
}

// rejection is the error with which the accepting node rejects a handshake.
type rejection struct {
	code   rejectionCode
	detail string
}

func reject(code rejectionCode, format string, args ...any) *rejection {
	return &rejection{code: code, detail: fmt.Sprintf(format, args...)}
}

// Error returns the reason and the detail.
func (r *rejection) Error() string { return fmt.Sprintf("%v: %s", r.Unwrap(), r.detail) }

// Unwrap returns the code's sentinel error. An unknown code must come from a later version.
func (r *rejection) Unwrap() error {
	if r.code == accepted || r.code > lastRejectionCode {
		return ErrVersion
	}
	return rejectionErrors[r.code]
}

// rejectionOf returns the rejection to send for a handshake error, or nil if the connection should be
// closed without a response.
func rejectionOf(err error) *rejection {
	if r, ok := errors.AsType[*rejection](err); ok {
		return r
	}
	if errors.Is(err, ErrVersion) {
		return reject(rejectedVersion, "the listening node uses version %d", protocolVersion)
	}
	return nil
}
