package memory

import (
	"os"
	"runtime"
	"syscall"
)

// systemMemoryLimit returns the smallest of the cgroup limit, RLIMIT_DATA and the RAM.
func systemMemoryLimit() uint64 {
	limit := cgroupMemoryLimit(os.DirFS("/"))
	var data syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_DATA, &data) == nil {
		limit = min(limit, data.Cur-min(dataOverhead(), data.Cur/3*2))
	}
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) == nil {
		limit = min(limit, uint64(info.Totalram)*uint64(info.Unit))
	}
	return limit
}

// dataOverhead returns the part of RLIMIT_DATA that the heap cannot use. That limit
// counts writable mappings even if they are never touched: the runtime's tables and, in
// a program linked with cgo, the whole stack of each thread. The overhead is computed
// rather than measured, so that the budget is the same at every start.
func dataOverhead() uint64 {
	const (
		runtimeTables = 56 << 20
		threadStack   = 8 << 20
		// extraThreads are those of the runtime itself and those blocked in system calls.
		extraThreads = 8
	)
	if runtime.NumCgoCall() == 0 { // with cgo, the runtime makes a call at startup
		return runtimeTables
	}
	return runtimeTables + threadStack*uint64(runtime.GOMAXPROCS(0)+extraThreads)
}
