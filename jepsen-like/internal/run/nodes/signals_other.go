//go:build !unix

package nodes

import "os"

func pause(*os.Process) error    { return ErrUnsupported }
func resume(*os.Process) error   { return ErrUnsupported }
func sendTerm(*os.Process) error { return ErrUnsupported }

// CanPause returns ErrUnsupported.
func (c *Cluster) CanPause() error { return ErrUnsupported }

// endedBySignal returns true, because this system cannot distinguish a kill from an exit.
func endedBySignal(*os.ProcessState) bool { return true }

// CanEnd returns ErrUnsupported.
func (c *Cluster) CanEnd() error { return ErrUnsupported }
