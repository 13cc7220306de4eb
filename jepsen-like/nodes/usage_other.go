//go:build !linux

package nodes

import "example.com/gstate/jepsen-like/history"

// usageOf is not implemented on this system.
func usageOf(int) history.Usage { return history.Usage{} }
