package memory

import (
	"encoding/binary"
	"syscall"
)

// systemMemoryLimit returns the size of the RAM.
func systemMemoryLimit() uint64 {
	value, err := syscall.Sysctl("hw.memsize")
	if err != nil {
		return Unlimited
	}
	var encoded [8]byte // Sysctl drops a trailing zero byte
	copy(encoded[:], value)
	return binary.LittleEndian.Uint64(encoded[:])
}
