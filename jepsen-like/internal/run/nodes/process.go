package nodes

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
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
	program := c.config.Former
	if n.upgraded {
		program = c.config.Program.Path
	}
	if n.starts == 0 && n.upgraded && c.config.Count == 1 && n == c.nodes[0] {
		err = c.initialize(n, output)
		if err != nil {
			return nil, err
		}
	}
	command := exec.Command(program, c.arguments(n)...)
	if c.config.Memory > 0 {
		// The limit must be in place before the node starts, since it derives its budget from it.
		script := fmt.Sprintf(`ulimit -d %d && exec "$@"`, c.config.Memory/1024)
		command = exec.Command("/bin/sh", append([]string{"-c", script, "sh"}, command.Args...)...)
	}
	// The node inherits no environment. A panic must show all goroutines.
	command.Env = slices.Concat(n.clockVariables(), c.environment(n), []string{"GOTRACEBACK=all"})
	command.Stdout, command.Stderr = output, output
	if n.pipe != nil {
		command.Stdout, command.Stderr = n.pipe.Input(), n.pipe.Input()
	}
	command.SysProcAttr = attributes()
	if c.adjust != nil {
		c.adjust(n.id, command)
	}
	enter := func() error { return c.network.Enter(n.id, command.Start) }
	if err := c.launcher.Do(enter); err != nil {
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

const (
	// endTimeout is how long a graceful shutdown may take. The node transfers leadership and
	// abandons other work after 8 s.
	endTimeout = 20 * time.Second
	// openTimeout is how long a node may take to open its data directory.
	openTimeout = 30 * time.Second
	// retryPause is the pause between requests to a node that is not listening yet.
	retryPause = 10 * time.Millisecond
)

// Errors for nodes that do not stop or start in time.
var (
	errShutdownTimeout = fmt.Errorf("the node did not exit within %v", endTimeout)
	errOpenTimeout     = fmt.Errorf("the node neither opened its data directory nor exited within %v", openTimeout)
)

// End sends SIGTERM to a node and waits for it to exit. An exit status other than 0 is a crash.
func (c *Cluster) End(id string) error {
	var ending *process
	err := c.with(id, func(n *node) error {
		if ending = n.process; ending == nil {
			return nil
		}
		return terminateLocked(ending)
	})
	if ending == nil || err != nil {
		return err
	}
	select {
	case <-ending.ended:
		return nil
	case <-time.After(endTimeout):
		return fmt.Errorf("node %s: %w", id, errShutdownTimeout)
	}
}

func terminateLocked(p *process) error {
	p.asked = true
	return ignoreEnded(sendTerm(p.command.Process))
}

// Succeed sends SIGTERM to a node and starts its next process at once. That process may exit with
// status 1 until Open has seen it open the data directory. A stopped node is simply started.
func (c *Cluster) Succeed(id string) error {
	return c.with(id, func(n *node) error {
		former := n.process
		if former == nil {
			return c.spawnLocked(n, n.storage.damaged.Load())
		}
		if err := terminateLocked(former); err != nil {
			return err
		}
		n.predecessor, n.process = former, nil
		return c.spawnLocked(n, true)
	})
}

// Open starts a node if it is stopped, and waits until it responds or exits.
func (c *Cluster) Open(id string) (opened bool, err error) {
	n, err := c.node(id)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), openTimeout)
	defer cancel()
	if _, former := c.processes(n); former != nil { // it holds the data directory and the addresses
		select {
		case <-former.ended:
		case <-ctx.Done():
			return false, fmt.Errorf("predecessor of node %s: %w", id, errShutdownTimeout)
		}
	}
	if err := c.Start(id); err != nil {
		return false, err
	}
	if opened, err = c.awaitResponse(ctx, n); opened {
		c.accept(n)
	}
	return opened, err
}

// accept records that the node has opened its data directory. Damaged files then stay, and the
// process may still fail on them. A process that opened an undamaged directory may no longer exit,
// even if it started while its predecessor held the lock.
func (c *Cluster) accept(n *node) {
	n.storage.mu.Lock()
	defer n.storage.mu.Unlock()
	damaged := n.storage.originals != nil
	n.storage.acceptLocked()
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.process != nil && !damaged && !n.dismissed {
		n.process.excuse.Opened()
	}
}

// awaitResponse waits for any HTTP response, which the node sends only after it has opened its data
// directory. It returns false if the process exits first.
func (c *Cluster) awaitResponse(ctx context.Context, n *node) (bool, error) {
	present, _ := c.processes(n)
	if present == nil {
		return false, nil
	}
	transport := &http.Transport{
		DialContext:       c.network.Dial(new(net.Dialer).DialContext),
		DisableKeepAlives: true,
	}
	client := &http.Client{Transport: transport, Timeout: time.Second}
	for {
		response, err := client.Get("http://" + c.network.Place(n.id).HTTP + "/v1/status")
		if err == nil {
			return true, response.Body.Close()
		}
		select {
		case <-present.ended:
			return false, nil
		case <-ctx.Done():
			return false, fmt.Errorf("node %s: %w: %w", n.id, errOpenTimeout, err)
		case <-time.After(retryPause):
		}
	}
}

// processes returns the node's process and its predecessor. Each is nil if it has exited.
func (c *Cluster) processes(n *node) (present, former *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return n.process, n.predecessor
}

// freezeScript keeps process $0 in a frozen cgroup until its input is closed, which also happens if
// the harness is killed. It prints a line once the process is frozen. It needs cgroup v2, where a
// frozen process can be killed.
const freezeScript = `
trap '' INT TERM HUP PIPE
root=$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)
home=$root$(sed -n 's/^0:://p' /proc/self/cgroup)
group=$home/jepsen-like-$0
[ -n "$root" ] && mkdir "$group" || exit 1
if echo "$0" >"$group/cgroup.procs" && echo 1 >"$group/cgroup.freeze"; then
	until grep -q -e 'frozen 1' -e 'populated 0' "$group/cgroup.events"; do sleep 0.01; done
	echo frozen
	cat >/dev/null
	echo 0 >"$group/cgroup.freeze"
fi
for pid in $(cat "$group/cgroup.procs"); do echo "$pid" >"$home/cgroup.procs"; done
for attempt in $(seq 500); do rmdir "$group" && exit 0; sleep 0.01; done
exit 1`

var errNoFreezer = errors.New("no usable cgroup v2 freezer")

// freezer is the child process that runs freezeScript.
type freezer struct {
	command *exec.Cmd
	input   io.Closer
}

// freeze returns once the process is frozen.
func freeze(pid int) (*freezer, error) {
	f := &freezer{command: exec.Command("sh", "-c", freezeScript, strconv.Itoa(pid))}
	f.command.SysProcAttr = detached()
	output, err := f.command.StdoutPipe()
	if err == nil {
		f.input, err = f.command.StdinPipe()
	}
	if err == nil {
		err = f.command.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoFreezer, err)
	}
	if !bufio.NewScanner(output).Scan() {
		return nil, errors.Join(errNoFreezer, f.thaw())
	}
	return f, nil
}

func (f *freezer) thaw() error { return errors.Join(f.input.Close(), f.command.Wait()) }

// Freeze is like Pause but uses the cgroup freezer, as pausing a container does, so the process
// gets no signal. It returns false and does nothing if the node is not running or the machine has
// no freezer.
func (c *Cluster) Freeze(id string) bool {
	return c.with(id, func(n *node) error {
		if n.process == nil || n.process.paused {
			return errors.New("the node is not running")
		}
		f, err := freeze(n.process.command.Process.Pid)
		if err == nil {
			n.process.paused, n.process.freezer = true, f
		}
		return err
	}) == nil
}

// thaw unfreezes the process if it is frozen.
func (p *process) thaw() error {
	f := p.freezer
	if f == nil {
		return nil
	}
	p.freezer, p.paused = nil, false
	return f.thaw()
}

// initialize runs the init command, which a sole initial member needs because it has a join token.
func (c *Cluster) initialize(n *node, output *os.File) error {
	command := exec.Command(c.config.Program.Path, append([]string{"init"}, c.arguments(n)[1:]...)...)
	command.Env, command.Stdout, command.Stderr = c.environment(n), output, output
	err := command.Run()
	if err != nil {
		return fmt.Errorf("initializing %s: %w", n.id, err)
	}
	return nil
}
