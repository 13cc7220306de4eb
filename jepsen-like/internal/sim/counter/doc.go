// Package counter checks that each increment is applied exactly once, and that its reported outcome
// and its audit record are true.
package counter
