// Package watches compares watch events ([Workload]), and reads of the past and reverts ([History]),
// with a replay of the Raft log.
package watches
