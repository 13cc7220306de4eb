// Package monitoring tests what a node reports: its status, metrics, logs, load and audit trail.
package monitoring
