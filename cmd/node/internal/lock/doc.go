// Package lock implements the lock command, which runs a child process while it holds a
// lock in the cluster. Package client acquires the lock, and entry.go refreshes
// it. The other files ensure that no process outlives the lock.
package lock
