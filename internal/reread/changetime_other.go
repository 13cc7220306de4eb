//go:build !linux && !darwin

package reread

import "io/fs"

// changeTime returns 0, so a write that keeps the other attributes is noticed only after maxAge.
func changeTime(fs.FileInfo) int64 { return 0 }
