// Package service runs the HTTP clients and checkers of package harness on a simulated cluster. It
// also compares the Go API of the nodes with the model of the general workload.
package service
