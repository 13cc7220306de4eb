//go:build !linux

package journal

import "os"

const directFlag = 0

// newDevice relies on os.File.Sync, which uses F_FULLFSYNC on macOS.
func newDevice(handle *os.File) device { return handle }
