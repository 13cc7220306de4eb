// Package files saves and restores the data directories of stopped nodes, for faults that damage
// them. Its writes are synced, so that a restored directory survives a power cut as the original
// would have. It holds everything in memory, and does not preserve empty directories, links or
// modes.
package files
