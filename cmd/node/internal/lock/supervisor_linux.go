package lock

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
)

// On Linux, lock runs COMMAND below a supervisor, a second process of this program.
// The supervisor is a child subreaper, so every process that COMMAND starts remains
// its descendant, whatever its session or process group. It stops them all when
// COMMAND exits, when the lease's deadline passes, or when lock dies and thereby
// closes their socket. This file is the supervisor's side.

// supervisorName is the supervisor's argv[0]. Its only argument is the descriptor
// of the socket.
const supervisorName = "lock-supervisor"

// supervisorSpec is the first message to the supervisor.
type supervisorSpec struct {
	// Path and Args are those of COMMAND. They are bytes because JSON strings must be
	// valid UTF-8.
	Path []byte
	Args [][]byte
	// Group gives COMMAND a process group of its own.
	Group bool
	// Deadline is the time of SIGTERM on the monotonic clock. SIGKILL is due at Deadline
	// plus Grace, however late SIGTERM was sent, because the lease does not wait.
	Deadline, Grace time.Duration
}

// supervisorMessage is a later message: a signal to forward, or else a new deadline.
type supervisorMessage struct {
	Signal   syscall.Signal
	Deadline time.Duration
}

// supervisorReport is sent by the supervisor just before it exits.
type supervisorReport struct {
	// Errno is why COMMAND could not be started, or 0.
	Errno syscall.Errno
	// Status is the exit status of COMMAND.
	Status int
	// Expired reports that the deadline passed while a process was running.
	Expired bool
}

// init runs the supervisor in place of the program. Unlike main, it also does so in
// a test binary. It runs on the main thread, which COMMAND's Pdeathsig refers to.
func init() {
	if len(os.Args) != 2 || os.Args[0] != supervisorName {
		return
	}
	fd, err := strconv.Atoi(os.Args[1])
	if err != nil {
		os.Exit(cli.ExitUsage)
	}
	syscall.CloseOnExec(fd)
	socket := os.NewFile(uintptr(fd), "lock")
	messages := json.NewDecoder(socket)
	var spec supervisorSpec
	_, _ = socket.Write([]byte{'\n'}) // asks for the spec; if lock has died, Decode fails
	if messages.Decode(&spec) != nil || json.NewEncoder(socket).Encode(superviseCommand(spec, messages)) != nil {
		os.Exit(cli.ExitError)
	}
	syscall.Exit(cli.ExitOK) // os.Exit would sleep for a second under the race detector
}

// monotonic returns the time on a clock that both processes share.
func monotonic() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // this clock always exists
	return time.Duration(now.Nano())
}

type supervisor struct {
	spec supervisorSpec
	// subreaper reports that orphaned descendants become children of the supervisor.
	subreaper bool
	// pid is that of COMMAND, and exited reports that it has been reaped.
	pid    int
	exited bool
	// signaled reports that COMMAND's group was sent a signal to exit.
	signaled bool
	// killAt is when SIGKILL is due. It is zero until the processes are being stopped.
	killAt time.Time
	report supervisorReport
}

// superviseCommand runs COMMAND and returns when all its processes are gone.
func superviseCommand(spec supervisorSpec, messages *json.Decoder) supervisorReport {
	// Signals sent to every process of a service must not end the supervisor. Ignoring
	// them instead would make COMMAND ignore them too.
	signal.Notify(make(chan os.Signal, 1), append(proc.ShutdownSignals(signal.Ignored), forwardedSignals...)...)
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, syscall.SIGCHLD)
	s := &supervisor{spec: spec}
	if err := s.start(); err != nil {
		errno, ok := errors.AsType[syscall.Errno](err)
		if !ok {
			errno = syscall.EINVAL
		}
		return supervisorReport{Errno: errno}
	}
	inbox := make(chan supervisorMessage)
	go func() { // ends with the process
		defer close(inbox)
		for message := (supervisorMessage{}); messages.Decode(&message) == nil; {
			inbox <- message
		}
	}()
	s.run(inbox, exits)
	if spec.Group && !s.subreaper {
		_ = syscall.Kill(-s.pid, syscall.SIGKILL)
	}
	return s.report
}

func (s *supervisor) start() error {
	// Emulators and some sandboxes lack subreapers. The supervisor then still stops the
	// processes whose parents are alive, and those in COMMAND's group.
	s.subreaper = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == nil
	command := &exec.Cmd{
		Path: string(s.spec.Path), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: s.spec.Group, Pdeathsig: syscall.SIGKILL},
	}
	for _, arg := range s.spec.Args {
		command.Args = append(command.Args, string(arg))
	}
	if err := command.Start(); err != nil {
		return err
	}
	s.pid = command.Process.Pid
	if !s.spec.Group {
		// COMMAND has inherited the terminal's foreground group. The supervisor leaves it,
		// to keep running when the job is suspended or killed. Only a group leader fails.
		_, _ = syscall.Setsid()
	}
	return nil
}

// run handles events until no process is left that the supervisor could stop.
func (s *supervisor) run(inbox <-chan supervisorMessage, exits <-chan os.Signal) {
	deadline := time.NewTimer(s.spec.Deadline - monotonic())
	defer deadline.Stop()
	for s.reap() {
		if s.exited && s.killAt.IsZero() {
			s.terminate(time.Now().Add(leftoverGrace))
		}
		var kill <-chan time.Time
		if !s.killAt.IsZero() {
			wait := time.Until(s.killAt)
			if wait <= 0 {
				if !s.kill() && s.exited {
					return
				}
				wait = leftoverPoll
			}
			kill = time.After(wait)
		}
		select {
		case <-exits:
		case <-kill:
		case <-deadline.C:
			s.report.Expired = true
			s.terminate(time.Now().Add(s.spec.Deadline + s.spec.Grace - monotonic()))
		case message, open := <-inbox:
			switch {
			case !open: // lock has died
				inbox, s.killAt = nil, time.Now()
			case message.Signal != 0:
				s.forward(message.Signal)
			case !s.report.Expired:
				s.spec.Deadline = message.Deadline
				deadline.Reset(message.Deadline - monotonic())
			}
		}
	}
}

// reap collects the children that have exited, and reports whether any are left.
func (s *supervisor) reap() bool {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WALL, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil || pid == 0:
			return err == nil
		case pid == s.pid && !s.exited:
			s.exited, s.report.Status = true, shellStatus(status)
		}
	}
}

// forward sends a signal that lock has received to COMMAND's group, or to COMMAND
// if it has none.
func (s *supervisor) forward(number syscall.Signal) {
	switch {
	case s.spec.Group:
		s.signaled = s.signaled || asksToExit(number)
		_ = syscall.Kill(-s.pid, number)
	case !s.exited:
		_ = syscall.Kill(s.pid, number)
	}
}

// terminate sends SIGTERM to all processes, once, and has them killed at killAt
// at the latest. After COMMAND's exit it skips those that a forwarded signal has
// already asked to exit.
func (s *supervisor) terminate(killAt time.Time) {
	if s.killAt.IsZero() {
		for _, p := range descendants(os.Getpid()) {
			if !s.exited || !s.signaled || p.group != s.pid {
				_ = syscall.Kill(p.pid, syscall.SIGTERM)
			}
		}
	}
	if s.killAt.IsZero() || killAt.Before(s.killAt) {
		s.killAt = killAt
	}
}

// kill sends SIGKILL to all processes. It returns false if only processes remain
// that it is not permitted to kill.
func (s *supervisor) kill() bool {
	if s.spec.Group && !s.exited {
		_ = syscall.Kill(-s.pid, syscall.SIGKILL) // atomic, unlike the scan
	}
	killed, denied := killAll(descendants(os.Getpid()))
	return killed || !denied
}
