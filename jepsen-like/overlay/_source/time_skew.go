package time

// Skew is the offset of a set of clocks from the system's.
type Skew interface {
	// At returns how far the wall clock and the monotonic clock are ahead, in nanoseconds, at the
	// system's monotonic time mono.
	At(mono int64) (wall, monotonic int64)
	// Span returns the system time in which d passes on these clocks.
	Span(d int64) int64
}

func skewedNow() (sec int64, nsec int32, mono int64) {
	sec, nsec, mono = runtimeNow()
	s := currentSkew()
	if s == nil {
		return sec, nsec, mono
	}
	if mono == 0 { // a testing/synctest bubble has no monotonic clock
		mono = runtimeNano()
	}
	wall, monotonic := s.At(mono)
	sec += wall / 1e9
	nanoseconds := int64(nsec) + wall%1e9
	switch {
	case nanoseconds < 0:
		sec, nanoseconds = sec-1, nanoseconds+1e9
	case nanoseconds >= 1e9:
		sec, nanoseconds = sec+1, nanoseconds-1e9
	}
	return sec, int32(nanoseconds), mono + monotonic
}

func skewedNano() int64 {
	mono := runtimeNano()
	s := currentSkew()
	if s == nil {
		return mono
	}
	_, monotonic := s.At(mono)
	return mono + monotonic
}

// skewedSpan converts a timer's duration to system time.
func skewedSpan(d int64) int64 {
	s := currentSkew()
	if s == nil {
		return d
	}
	return max(1, s.Span(d))
}
