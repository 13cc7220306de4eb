// Package overlay patches source files, including those of the standard library, for one build. It
// uses the -overlay flag of the go command, so nothing that is installed changes and production
// code needs no test hooks. Files in the module cache cannot be patched.
//
// [New] applies each [Set] to the result of the earlier ones. The sets [Seeded], [Disks], [Clocks]
// and [LocalClocks] can be combined, except the last two. Code that must compile with and without a
// set keeps the difference in one file, which the set replaces. That needs no build tags, so vet
// sees all unpatched code.
//
// The sets support Go 1.27; otherwise New returns [ErrToolchain]. To add a version,
// list it in function supported, and move the edits whose anchors no longer match to
// Set.Versions. Read the runtime's changes for new sources of randomness, new map hashing paths and
// new clock reads. Then run
//
//	SLOW_TESTS=1 go -C jepsen-like test ./overlay ./internal/sim/simulate
//	go -C jepsen-like run . simulate -seeds 1-12 -virtual 20s -twice
package overlay
