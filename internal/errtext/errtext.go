// Package errtext defines the parts of error messages that another process recognizes, because only the text
// reaches it. Released nodes and clients send and match these texts, so they are a wire format and must not change.
// The same holds for the message of cluster.ErrNotReady.
//
// A new distinction should get an error code or a status in the response instead.
package errtext

import (
	"fmt"
	"strings"
)

// Texts between nodes.
const (
	// NoLog is the response of a member without the cluster's log.
	NoLog = "this member does not have the cluster's Raft log"
)

// Texts for HTTP clients.
const (
	// Read is the operation in the error of a read, whose message begins with it and a colon.
	Read = "read"
	// Descriptors is in descriptors.WaitReason, and thus in the error "busy" of a request that was not allowed to wait.
	Descriptors = "running out of file descriptors"
	// DiskFull and CatchingUp are in the reason that a node is not ready. The web UI has copies in diagnose.js.
	DiskFull, CatchingUp = "disk is full", "catching up"
	// RestorePending is in that reason before a new cluster's restore. A colon and the obstacle follow, if there is one.
	RestorePending = "the cluster is new, and has yet to restore its backup"
)

// TwoClusters ends the advice to a member that has met a second cluster. A superseded data directory stores it.
const TwoClusters = `see "Two clusters" in docs/runbooks.md`

// In reports whether err is not nil and its message contains text.
func In(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// UnknownParameter returns the message for a URL parameter that a route does not take.
func UnknownParameter(name string, known []string) string {
	return fmt.Sprintf("%s, expected one of %q", unknownParameter(name), known)
}

// IsUnknownParameter reports whether err has the message of UnknownParameter for name.
func IsUnknownParameter(err error, name string) bool { return In(err, unknownParameter(name)) }

func unknownParameter(name string) string { return fmt.Sprintf("unknown parameter %.40q", name) }

// UnknownField returns the message for a JSON field that an object does not have.
func UnknownField(name string, known []string) string {
	return fmt.Sprintf("unknown field %.40q, expected one of %q", name, known)
}
