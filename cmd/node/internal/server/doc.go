// Package server implements the run and recover commands. It turns flags into a
// node's configuration, and serves the node over HTTP until it shuts down.
package server
