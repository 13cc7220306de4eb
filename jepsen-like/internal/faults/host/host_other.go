//go:build !linux

package host

import (
	"errors"
	"os"
)

var errNotLinux = errors.New("it needs Linux")

// Supported returns an error: only Linux can reopen a pipe and change the limits of another process.
func Supported() error { return errNotLinux }

func reopen(*os.File, int) (*os.File, error) { return nil, errNotLinux }

func fill(*os.File) error { return errNotLinux }

// DenyDescriptors is not implemented on this system.
func DenyDescriptors(int, bool) error { return errNotLinux }
