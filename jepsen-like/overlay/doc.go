// Package overlay patches source files, including those of the standard library,
// for one build. It uses the -overlay flag of the go command, so nothing that is
// installed changes and production code needs no test hooks.
//
//	changed, err := overlay.New(ctx, dir, overlay.Seeded(), overlay.Disks(), overlay.LocalClocks())
//	...
//	err = changed.Go(ctx, "test", "-c", "-o", binary, "./jepsen-like/sim")
//
// A [Set] groups whole files and edits. An edit is located by an anchor text. If
// the anchor is missing or ambiguous, [New] returns an error that names the file
// and the text. Each set sees the result of the earlier ones. All sets of this
// package can be combined, except [Clocks] with [LocalClocks].
//
// Code that must compile with and without a set keeps the difference in one file,
// which the set replaces; see [example.com/gstate/jepsen-like/overlay/seeded]. This
// needs no build tags, so vet and staticcheck see all unpatched code.
//
// The first build with a patched runtime or time package recompiles everything.
// Later builds use the build cache. All functions are safe for concurrent use with
// different directories.
//
// # Go versions
//
// The sets of this package support Go 1.26 and Go 1.27, installed or downloaded by
// the go command. With another version, New returns [ErrToolchain].
//
// To add a version, list it in function supported and in [Seeded], and move the
// edits whose anchors no longer match to Set.Versions. Read the runtime's changes
// for new sources of randomness, new map hashing paths and new clock reads. Then run
//
//	SLOW_TESTS=1 go test ./jepsen-like/overlay ./jepsen-like/simulate
//	go run ./jepsen-like simulate -seeds 1-12 -virtual 20s -twice
//
// # Seeded
//
// In a testing/synctest bubble that has called seeded.Bubble, the seed decides map
// order, select, the order of simultaneous timers, math/rand and crypto/rand. Mutex
// starvation is measured in virtual time. In a process with one P, no goroutine is
// preempted, a system call does not yield the P, and the runtime's own goroutines
// do not affect the run queue's order. Addresses still vary, so a map with pointer
// or channel keys, also inside interfaces, iterates in insertion order.
//
// Start the process with seeded.Environment, which turns off automatic garbage
// collection. Collect garbage when nothing else runs:
//
//	synctest.Wait()
//	seeded.Collect()
//
// The limits are:
//
//   - A run repeats in the same binary, but not under the race detector, which
//     shuffles goroutines itself. Printed pointers repeat only with the same
//     binary and arguments.
//   - Package variables keep what earlier bubbles left. Repeat a seed in its own
//     process, or after the same earlier seeds.
//   - A map with pointer or channel keys is searched linearly and holds at most
//     7,000 of them. The order of array or struct keys with pointers may vary.
//   - A blocked system call blocks the process, so goroutines must not wait for each
//     other through a pipe or socket.
//
// # Disks
//
// Package os consults package disk before it opens, writes, truncates, syncs,
// renames or removes a file. So does syscall.Fdatasync, which bbolt uses. In a
// bubble, a goroutine that waits for a mutex counts as durably blocked; otherwise
// virtual time would stop while the mutex's holder waits for a slow disk.
//
// # Clocks
//
// In cmd/node, time.Now, time.Since and time.Until are offset as package skew
// specifies, and timers and tickers use the rate in effect when they are set. The
// environment variable skew.Variable names the clock's file. Without it, the process
// uses the system clock.
//
// # Local clocks
//
// LocalClocks does the same per goroutine. A goroutine that has entered a clock of
// package skew passes it on to the goroutines that it starts and to its timer
// functions, so a node started inside a clock uses it throughout. time.Sleep, disks,
// transport/memnet and the values sent on timer channels use the system clock.
//
// A bubble normally has no monotonic clock, but a local clock adds one, so that a
// jump of the wall clock leaves durations unchanged. Times from different local
// clocks are not comparable: code shared by nodes must use skew.SystemNow.
//
// # Other modules
//
// The go command does not replace files in the module cache, so a set can change
// only the standard library and this module. A set that changes the standard library
// must have Set.Versions, or be combined with one that has.
package overlay
