package time

import "unsafe"

// ownSkew returns the *Skew that this goroutine set or inherited, or nil for the system clocks.
//
//go:linkname ownSkew
func ownSkew() unsafe.Pointer

//go:linkname setOwnSkew
func setOwnSkew(skew unsafe.Pointer)

func currentSkew() Skew {
	if s := (*Skew)(ownSkew()); s != nil {
		return *s
	}
	return nil
}

// EnterSkew skews this goroutine's clocks until it calls leave. Goroutines that it starts meanwhile
// keep the skew.
func EnterSkew(s Skew) (leave func()) {
	former := ownSkew()
	setOwnSkew(unsafe.Pointer(&s))
	return func() { setOwnSkew(former) }
}

// EnterSystem is like EnterSkew, but selects the system clocks.
func EnterSystem() (leave func()) {
	former := ownSkew()
	if former == nil {
		return func() {}
	}
	setOwnSkew(nil)
	return func() { setOwnSkew(former) }
}

// SystemNow is like Now, but reads the system clocks.
func SystemNow() Time {
	defer EnterSystem()()
	return Now()
}

// SystemNano returns the system's monotonic clock, as passed to Skew.At.
func SystemNano() int64 { return runtimeNano() }

// inheriting wraps a timer's function so that it uses the clocks of the goroutine that set the
// timer.
func inheriting(f func()) func() {
	own := ownSkew()
	if own == nil {
		return f
	}
	return func() {
		setOwnSkew(own)
		f()
	}
}
