package syscall

// FdatasyncOf returns the replacement for Fdatasync on a descriptor, or nil for the system call.
var FdatasyncOf = func(fd int) func() error { return nil }
