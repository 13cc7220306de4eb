// Package outages stops all members, restarts them without a quorum, and checks the state that they
// serve with cluster.Config.ServeWithoutQuorum. At the end it restores volumes of different ages.
package outages
