// Package ownership checks that a lock or a similar resource has no more owners than its capacity, and
// that fencing excludes former owners. The packages recipes and disasters use it.
package ownership
