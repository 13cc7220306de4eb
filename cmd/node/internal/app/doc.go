// Package app assembles the command tree, runs it, and turns its error into one line
// of output and an exit status.
package app
