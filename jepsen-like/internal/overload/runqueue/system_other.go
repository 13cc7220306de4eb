//go:build !linux

package runqueue

import (
	"errors"
	"os"
	"time"
)

// Supported returns an error: the package uses Linux's system calls.
func Supported() error { return errors.New("it needs Linux") }

// Now is not implemented on this system.
func Now() time.Duration { return 0 }

func holdProcessor(time.Duration) {}

// Write is not implemented on this system.
func Write(*os.File, []byte) error { return Supported() }
