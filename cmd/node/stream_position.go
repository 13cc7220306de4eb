package main

import "bytes"

// position tracks the progress of a watch across reconnections. The zero value is the start.
type position struct {
	// every reports that the watch delivers every change.
	every bool
	// since is the last revision received, or nil before the first event.
	since *uint64
	// last is the last result delivered, if any.
	last apiResponse
}

// advance records an event, and reports whether to deliver it: it must be newer and have a different
// result, because a reopened stream may repeat the last one. A watch of every change also delivers
// an equal result if changes may have been missed.
func (p *position) advance(event apiResponse) bool {
	if p.since != nil && event.Revision <= *p.since {
		return false
	}
	p.since = &event.Revision
	if event.progressOnly || (event.sameResult(p.last) && !(p.every && event.Reset)) {
		return false
	}
	p.last = event
	return true
}

// sameResult reports whether a and other have equal results. It is false if other is zero.
func (a apiResponse) sameResult(other apiResponse) bool {
	if other.Result == nil && other.Exists == nil {
		return false
	}
	return a.found() == other.found() && bytes.Equal(a.Result, other.Result)
}
