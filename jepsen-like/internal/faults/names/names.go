// Package names is the harness's DNS: host names that can fail, lag or go stale. Simulated nodes call
// [Table.LookupHost], and real ones query [Table.Serve].
package names

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
)

// Of returns the host name of a node.
func Of(id string) string { return id + ".gstate.test" }

// Failure is the way in which all lookups fail.
type Failure string

// The failures, with the texts of package net.
const (
	ServerFailure Failure = "server misbehaving"
	NotFound      Failure = "no such host"
	Timeout       Failure = "i/o timeout"
)

// ResolverTimeout is how long a resolver waits for a server that does not respond.
const ResolverTimeout = 10 * time.Second

// Fault is the behavior of the name server. The zero value is healthy.
type Fault struct {
	Delay   time.Duration
	Failure Failure
}

// Table holds one IPv4 address for each name. The zero value is empty. It is safe for concurrent use.
type Table struct {
	mu      sync.Mutex
	records map[string]netip.Addr
	fault   Fault
}

// Set adds or replaces a record.
func (t *Table) Set(host string, address netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.records == nil {
		t.records = map[string]netip.Addr{}
	}
	t.records[host] = address
}

// SetFault changes the lookups that begin from now on.
func (t *Table) SetFault(fault Fault) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.fault = fault
}

// LookupHost is like net.Resolver.LookupHost. It returns an IP address unchanged, whatever the fault.
func (t *Table) LookupHost(ctx context.Context, host string) ([]string, error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{host}, nil
	}
	address, failure := t.lookup(ctx, host)
	if failure != "" {
		return nil, &net.DNSError{
			UnwrapErr: ctx.Err(), Err: string(failure), Name: host,
			IsTimeout: failure == Timeout, IsNotFound: failure == NotFound, IsTemporary: failure != NotFound,
		}
	}
	return []string{address.String()}, nil
}

// lookup reads the record before its delay, so a slow answer can be out of date.
func (t *Table) lookup(ctx context.Context, host string) (netip.Addr, Failure) {
	t.mu.Lock()
	address, fault := t.records[host], t.fault
	t.mu.Unlock()
	if fault.Failure == Timeout {
		fault.Delay = ResolverTimeout
	}
	switch {
	case !wait.For(ctx, fault.Delay):
		return netip.Addr{}, Timeout
	case fault.Failure != "":
		return netip.Addr{}, fault.Failure
	case !address.IsValid():
		return netip.Addr{}, NotFound
	}
	return address, ""
}
