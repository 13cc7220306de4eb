package nodes

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
)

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
