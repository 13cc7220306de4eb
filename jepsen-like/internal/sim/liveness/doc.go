// Package liveness checks that a healthy quorum keeps serving while the faults outside it last, and
// that a node that cannot serve does not report that it is ready.
package liveness
