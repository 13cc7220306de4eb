//go:build !unix

package demo

import "errors"

// canPause reports whether this system can suspend and resume processes.
const canPause = false

// pause is not supported on this system.
func (p *process) pause(bool) error { return errors.ErrUnsupported }
