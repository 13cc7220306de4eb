// Package overload tests clusters whose service has filled Go's run queue. The simulated nodes do not poll their
// connections, so the tests cover the stretched timeouts alone. The harness runs real processes.
package overload
