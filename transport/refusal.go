package transport

import (
	"errors"
	"fmt"
)

// refusalCode is the status of a handshake response. The numbers are part of the protocol.
type refusalCode byte

const (
	accepted        refusalCode = 0
	refusedVersion  refusalCode = 1
	refusedCluster  refusalCode = 2
	refusedNode     refusalCode = 3
	refusedPeer     refusalCode = 4
	refusedBusy     refusalCode = 5
	lastRefusalCode             = refusedBusy
)

// refusalReasons maps each code to its sentinel error.
var refusalReasons = [lastRefusalCode + 1]error{
	refusedVersion: ErrVersion,
	refusedCluster: ErrWrongCluster,
	refusedNode:    ErrWrongNode,
	refusedPeer:    ErrUnknownPeer,
	refusedBusy:    ErrBusy,
}

// refusal is the error with which the accepting node rejects a handshake.
type refusal struct {
	code   refusalCode
	detail string
}

func refuse(code refusalCode, format string, args ...any) *refusal {
	return &refusal{code: code, detail: fmt.Sprintf(format, args...)}
}

// Error returns the reason and the detail.
func (r *refusal) Error() string { return fmt.Sprintf("%v: %s", r.Unwrap(), r.detail) }

// Unwrap returns the code's sentinel error. An unknown code must come from a later version.
func (r *refusal) Unwrap() error {
	if r.code == accepted || r.code > lastRefusalCode {
		return ErrVersion
	}
	return refusalReasons[r.code]
}

// refusalOf returns the rejection to send for a handshake error, or nil if the connection should be
// closed without a response.
func refusalOf(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if errors.Is(err, ErrVersion) {
		return refuse(refusedVersion, "the listening node uses version %d", protocolVersion)
	}
	return nil
}
