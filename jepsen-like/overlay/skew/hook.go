package skew

import "time"

// The overlay replaces this file with real versions of hooked, enter and systemNow.
func hooked() (monotonic func() (int64, error), err error) { return nil, ErrNotBuilt }

func enter(*Clock) (leave func()) { return func() {} }

func systemNow() time.Time { return time.Now() }
