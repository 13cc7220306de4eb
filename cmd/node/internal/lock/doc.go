// Package lock implements the lock command, which runs a child process while it holds a
// lock in the cluster. The wait queue (queue.go, entry.go) has the layout of
// recipe.Mutex. The other files ensure that no process outlives the lock.
package lock
