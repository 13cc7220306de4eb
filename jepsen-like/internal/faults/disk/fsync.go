package disk

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Flushes describes the faults of a process's fsync and fdatasync calls.
type Flushes struct {
	// Delay is added to each call.
	Delay time.Duration
	// Fail makes each call return EIO without syncing.
	Fail bool
}

// Hindrance is an active injection of fsync faults. Create one with Hinder.
type Hindrance struct {
	tracer *exec.Cmd
	// touched counts the affected calls. It may be read once done is closed.
	touched int
	done    chan struct{}
}

// Hinder attaches strace to a process and injects the faults until End is called or the process
// exits.
func Hinder(pid int, flushes Flushes) (*Hindrance, error) {
	tool, err := findTool("strace")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	h := &Hindrance{
		tracer: exec.Command(tool, "--follow-forks", "--attach="+strconv.Itoa(pid), "--trace=fsync,fdatasync", "--inject="+flushes.injection()),
		done:   make(chan struct{}),
	}
	h.tracer.SysProcAttr = boundToThread()
	output, err := h.tracer.StderrPipe()
	if err != nil {
		return nil, err
	}
	attached := make(chan error)
	go h.run(bufio.NewScanner(output), attached)
	if err := <-attached; err != nil {
		return nil, fmt.Errorf("strace of process %d: %w", pid, err)
	}
	return h, nil
}

// run starts the tracer and reads its output. The kernel kills the tracer when the starting thread
// exits, so run keeps that thread.
func (h *Hindrance) run(lines *bufio.Scanner, attached chan<- error) {
	defer close(h.done)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := h.tracer.Start(); err != nil {
		attached <- err
		return
	}
	// The first line confirms that all threads are attached, or gives the error.
	if lines.Scan() && strings.Contains(lines.Text(), " attached") {
		attached <- nil
	} else {
		attached <- errors.New(lines.Text())
		_ = h.tracer.Process.Kill()
	}
	for lines.Scan() {
		if strings.Contains(lines.Text(), "(INJECTED)") || strings.Contains(lines.Text(), "(DELAYED)") {
			h.touched++
		}
	}
	// The tracer was killed, or its process exited.
	_ = h.tracer.Wait()
}

// injection returns the argument of strace's --inject.
func (f Flushes) injection() string {
	text := "fsync,fdatasync"
	if f.Delay > 0 {
		text += fmt.Sprintf(":delay_enter=%d", f.Delay.Microseconds())
	}
	if f.Fail {
		text += ":error=EIO"
	}
	return text
}

// End stops the injection and returns the number of affected calls. It kills the tracer, which on
// SIGTERM would wait forever for an exiting process. The kernel then detaches the process.
func (h *Hindrance) End() (touched int, err error) {
	err = h.tracer.Process.Kill()
	<-h.done
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	return h.touched, err
}

// CanHinder returns an error matching ErrUnavailable if strace is missing or may not trace.
var CanHinder = sync.OnceValue(func() error {
	// Try it on a process that waits for input.
	victim := exec.Command("cat")
	input, err := victim.StdinPipe()
	if err == nil {
		err = victim.Start()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	h, err := Hinder(victim.Process.Pid, Flushes{Fail: true})
	if err == nil {
		_, err = h.End()
	}
	if err = errors.Join(err, input.Close(), victim.Wait()); err != nil && !errors.Is(err, ErrUnavailable) {
		err = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return err
})
