// Package disk simulates the disk under a directory: power cuts, sync latency and I/O errors.
// Programs use package os and bbolt unchanged, in a binary that is built with
// [example.com/gstate/jepsen-like/overlay.Disks].
//
// Every write goes to the real file at once, as if to the page cache. The model also keeps the old
// content of each unsynced 512-byte sector, and how to undo each unsynced change of names. A sync
// discards that, and a power cut applies a part of it that the seed chooses. Name changes form a
// journal, as in ext4 and XFS: syncing a directory or a new file commits all earlier changes, so a
// power cut leaves the names of some moment since the last sync.
//
// Reads never fail and take no time. Links, modes and writes through a mapping are not modeled, and
// os.O_TRUNC counts as a change of size. The real disk is never synced. Call Stall and Latency in
// the bubble of the goroutines that wait.
package disk
