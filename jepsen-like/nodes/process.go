package nodes

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
)

// process is one process of a node. Its flags are guarded by Cluster.mu.
type process struct {
	command *exec.Cmd
	// killed is set before SIGKILL, and asked before SIGTERM. The exit is then expected.
	killed, asked bool
	// excuse says whether a fault allows the process to exit.
	excuse Excuse
	// paused is set from Pause to Resume.
	paused bool
	// freezer is set in addition if Freeze paused the process.
	freezer *freezer
	// outdated is set if the cluster may use a feature level that the process's release does not
	// know.
	outdated bool
	// ended is closed once the process has exited and its node is updated.
	ended chan struct{}
}

// spawn starts the node's binary in its network namespace, with its output going to the log. It
// needs the lock.
func (c *Cluster) spawn(n *node) (*process, error) {
	output, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	// The child has its own descriptor.
	defer output.Close()
	command := exec.Command(c.program(n), c.arguments(n)...)
	if c.config.Memory > 0 {
		// The limit must be in place before the node starts, since it derives its budget from it.
		script := fmt.Sprintf(`ulimit -d %d && exec "$@"`, c.config.Memory/1024)
		command = exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, command.Args...)...)
	}
	// The node inherits no environment. A panic must show all goroutines.
	command.Env = slices.Concat(n.clockVariables(), c.environment(n), []string{"GOTRACEBACK=all"})
	command.Stdout, command.Stderr = output, output
	command.SysProcAttr = attributes()
	enter := func() error { return c.network.Enter(n.id, command.Start) }
	if err := c.launcher.start(enter); err != nil {
		return nil, err
	}
	return &process{command: command, outdated: c.mu.allUpgraded && !n.upgraded, ended: make(chan struct{})}, nil
}

// errorStatus is the exit status of a node that cannot continue and has logged why. A panic has another
// status.
const errorStatus = 1

// expected reports whether the process exited as it should. SIGTERM may arrive before the process
// has installed its handler.
func (p *process) expected() bool {
	state := p.command.ProcessState
	return (p.killed || p.asked) && endedBySignal(state) || p.asked && state.Success() || p.exitedOnFault() || p.isOutdated()
}

// exitedOnFault reports whether the process exited with an error that a fault allows.
func (p *process) exitedOnFault() bool {
	return p.excuse.Holds() && p.command.ProcessState.ExitCode() == errorStatus
}

// Crash is an unexpected exit of a node.
type Crash struct {
	Node string `json:"node"`
	// At is the time of the exit.
	At time.Time `json:"at"`
	// Status describes the exit, as in "exit status 2".
	Status string `json:"status"`
	// Log is the path of the node's log.
	Log string `json:"log"`
}

// String returns the crash in one line.
func (c Crash) String() string {
	return fmt.Sprintf("node %s exited unexpectedly: %s, see the end of %s", c.Node, c.Status, c.Log)
}

// exitGrace is how long after a disk is repaired a process may still exit because of the fault.
// It is the longest time that any shutdown may take.
const exitGrace = endTimeout

// Excuse tracks whether a fault allows a process to exit with an error. The zero value allows no
// exit.
type Excuse struct {
	// lasting is set if the data directory was damaged or locked when the process started.
	lasting bool
	// failing is set while the disk fails, and repaired is when it was last repaired.
	failing  bool
	repaired time.Time
}

// NewExcuse returns the excuse of a new process. A lasting excuse is for damage, which the process
// may encounter at any time.
func NewExcuse(lasting, failing bool) Excuse { return Excuse{lasting: lasting, failing: failing} }

// Disk records whether the disk fails from now on.
func (e *Excuse) Disk(failing bool) {
	if e.failing && !failing {
		e.repaired = time.Now()
	}
	e.failing = failing
}

// Opened records that the process has opened an undamaged data directory.
func (e *Excuse) Opened() { e.lasting = false }

// Holds reports whether the process may exit now.
func (e Excuse) Holds() bool {
	return e.lasting || e.failing || !e.repaired.IsZero() && time.Since(e.repaired) <= exitGrace
}

// launcher starts all processes from one locked thread. The kernel kills a child when the thread
// that started it exits, so that thread must outlive all children.
type launcher struct {
	// launches receives the requests. close closes it.
	launches chan func()
	// done is closed when the goroutine has exited.
	done chan struct{}
}

// newLauncher returns a launcher whose thread calls enter first. Its children inherit the
// namespaces that enter selects.
func newLauncher(enter func() error) (*launcher, error) {
	l := &launcher{launches: make(chan func()), done: make(chan struct{})}
	entered := make(chan error)
	go l.run(enter, entered)
	return l, <-entered
}

func (l *launcher) run(enter func() error, entered chan<- error) {
	defer close(l.done)
	// Never unlocked, so that the thread exits with the goroutine.
	runtime.LockOSThread()
	err := enter()
	entered <- err
	if err != nil {
		return
	}
	for launch := range l.launches {
		launch()
	}
}

// start calls start on the launcher's thread.
func (l *launcher) start(start func() error) error {
	started := make(chan error, 1)
	l.launches <- func() { started <- start() }
	return <-started
}

// close stops the thread, which kills its remaining children.
func (l *launcher) close() {
	close(l.launches)
	<-l.done
}

// Usage returns the resource usage of the node's process. It is zero if the node is stopped or the
// system does not report it.
func (c *Cluster) Usage(id string) history.Usage {
	pid, start := 0, 0
	c.read(id, func(n *node) {
		if n.process != nil {
			pid, start = n.process.command.Process.Pid, n.starts
		}
	})
	if pid == 0 {
		return history.Usage{}
	}
	usage := usageOf(pid)
	usage.Start = start
	return usage
}
