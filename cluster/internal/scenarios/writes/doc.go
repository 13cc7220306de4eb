// Package writes tests writes: conditions, outcomes, idempotency, optimistic transactions, sessions
// and leases.
package writes
