package sim

import "syscall"

// limitMemory limits the data segment of this process, unless bytes is 0. The Go runtime exits when
// it reaches the limit.
func limitMemory(bytes int64) error {
	if bytes == 0 {
		return nil
	}
	return syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: uint64(bytes), Max: uint64(bytes)})
}
