//go:build !linux

package table

import (
	"errors"
	"os"
	"syscall"
)

func attributes() *syscall.SysProcAttr { return nil }

func setStopped(*os.Process, bool) error { return errors.ErrUnsupported }
