package time

import "sync/atomic"

// skew applies to the whole process. It is nil for the system clocks.
var skew atomic.Pointer[Skew]

// UseSkew skews the process's clocks from now on.
func UseSkew(s Skew) { skew.Store(&s) }

func currentSkew() Skew {
	if s := skew.Load(); s != nil {
		return *s
	}
	return nil
}
