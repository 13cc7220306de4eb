// Package history stores the changes of the tree, and rebuilds earlier trees from them.
//
// Each stored write includes what it overwrote. An earlier tree is therefore the current one
// with the later writes undone, and no copy of the tree is stored. A reader that wants only
// some paths skips all other writes, so its cost does not depend on the size of the tree. In
// return, the history is usable only back to its newest gap, so gaps are filled from peers.
//
// A [Session] reserves all that it reads or builds in the node's memory account. It narrows each
// write to its scope before it decodes that, and shares segments and large trees with other sessions.
//
// Changes are collected in memory and written as immutable segment files. The files are synced
// only before a snapshot completes. After a restart the node replays the Raft log from that
// snapshot, which records the later changes again.
//
// DESIGN.md gives the reasons, and the limits for large changes.
package history
