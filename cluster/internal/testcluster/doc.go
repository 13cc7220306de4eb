// Package testcluster runs a cluster inside a test, in virtual time, on an in-memory network and
// in-memory disks. It is the one place that starts, stops and compares such nodes. The public
// package clustertest adds faults and failure reports to it. gstate's own tests also use it
// directly, to change a cluster's peer list, disks and releases, or to run nodes that never become ready.
package testcluster
