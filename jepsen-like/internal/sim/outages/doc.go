// Package outages stops all members, restarts them without a quorum, and checks the state that they
// serve with cluster.Config.ServeWithoutQuorum.
package outages
