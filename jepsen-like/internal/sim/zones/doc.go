// Package zones checks that a cluster survives the loss of a zone, spreads its voters, and returns the
// leadership to the preferred zone. It uses the probes of package liveness.
package zones
