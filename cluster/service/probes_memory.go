package service

import (
	"hash/maphash"
	"net/http"
	"sync"
)

// maxKnownProbes bounds the memory that clients can take by varying a probe.
const maxKnownProbes = 64

// probeIdentity is all that can decide whether a router has a route for a probe, apart from headers. A 404
// for one client's method, host or parameters must not turn off the probe of another client.
type probeIdentity struct {
	method, host, path, query string
	// pattern is the catch-all route that matches, if the router is an http.ServeMux.
	pattern string
	// setUp reports that the setup function, which may add the route, had returned when the probe began.
	setUp bool
}

// knownProbes remembers for which probes the service's router has a route.
type knownProbes struct {
	seed maphash.Seed
	mu   sync.Mutex
	// hasRoute is keyed by the hash of a probeIdentity, which can be as long as a request's header.
	hasRoute map[uint64]bool
}

func newKnownProbes() *knownProbes {
	return &knownProbes{seed: maphash.MakeSeed(), hasRoute: make(map[uint64]bool)}
}

// lacksRoute reports whether the router has shown that it has no route for probe.
func (k *knownProbes) lacksRoute(probe probeIdentity) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	has, known := k.hasRoute[maphash.Comparable(k.seed, probe)]
	return known && !has
}

// record notes the router's response to probe. A success is final, so that a route that exists stays in
// effect after a temporary redirect, such as one to a maintenance page.
func (k *knownProbes) record(probe probeIdentity, status int) {
	passed := status < http.StatusMultipleChoices
	redirected := status/100 == 3 && status != http.StatusNotModified
	if !passed && !redirected && status != http.StatusNotFound {
		return
	}
	key := maphash.Comparable(k.seed, probe)
	k.mu.Lock()
	defer k.mu.Unlock()
	has, known := k.hasRoute[key]
	if !known && len(k.hasRoute) >= maxKnownProbes {
		clear(k.hasRoute)
	}
	k.hasRoute[key] = has || passed
}
