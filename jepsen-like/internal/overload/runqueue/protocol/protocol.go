// Package protocol defines the messages between package table and its instances.
//
// An instance reads a Config from its standard input, and writes a Reply when it holds its lock. It then responds to each
// Request with a Reply, and exits at the end of its input. All messages are JSON.
package protocol

import (
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
)

// Config configures an instance.
type Config struct {
	ID string
	// Members has the address of each member, by ID. An instance that is not among them is a mirror.
	Members map[string]string
	// Dir is a member's data directory.
	Dir string
	// History is the file to which the instance appends its events. Their times are those of runqueue.Now.
	History string
	// FirstNumber is the number of the instance's first operation.
	FirstNumber int64
	Control     runqueue.Control
	// LiveHeap is the number of bytes that the instance keeps allocated.
	LiveHeap int
	// Certificates, if not empty, is a certificate directory. The node then uses TLS, and serves HTTPS at the address Probes.
	Certificates, Probes string
	// Requests, if not empty, is the address at which the instance serves the HTTP requests that Handler describes.
	Requests string
	Handler  Handler
}

// Handler describes how an instance serves an HTTP request.
type Handler struct {
	// Cost is how long the request keeps a processor.
	Cost time.Duration
	// MaxWait, if not 0, puts the handler behind service.Admit with that wait.
	MaxWait time.Duration
}

// Request is a request to an instance.
type Request string

const (
	// Status asks for Reply.Leader.
	Status Request = "status"
	// Finish ends the instance's operations, and asks for the other fields of a Reply. It may be repeated.
	Finish Request = "finish"
)

// Reply is the response of an instance.
type Reply struct {
	Leader string
	// LostLock and LostSession are set if the instance no longer has the lock or the ephemeral item that it began with.
	LostLock, LostSession bool
	// LateRefresh is set if the holder has given up the lock because no refresh completed in time.
	LateRefresh bool
	// Queue is the longest wait in the run queue so far. Only an instance that serves Config.Requests measures it.
	Queue time.Duration
	// Dump is the result of a linearizable read.
	Dump history.Dump
}

// NotReady is the code of a status sample of a node that was not ready.
const NotReady = "not_ready"
