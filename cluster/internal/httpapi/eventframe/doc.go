// Package eventframe encodes the events of watches and feeds as server-sent events: whole results, changes, JSON Patches
// and changed children. It knows nothing of connections or permissions.
package eventframe
