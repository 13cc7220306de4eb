package nodes

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
)

// freezeScript keeps the process $0 in a frozen control group until its input ends: when we
// want that, and also when the harness was killed. It says when the process stands still.
// Version 2 of control groups lets a frozen process be killed.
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

// freezer is the child process that runs that script.
type freezer struct {
	command *exec.Cmd
	input   io.Closer
}

// freeze returns when the process stands still.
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

// Freeze is Pause by the freezer of control groups, as a container is paused: the process
// gets no signal, neither now nor at Resume. Where it is false nothing was done: the node
// does not run, or this machine has no freezer.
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

// thaw takes the process out of the freezer, if it is in it.
func (p *process) thaw() error {
	f := p.freezer
	if f == nil {
		return nil
	}
	p.freezer, p.paused = nil, false
	return f.thaw()
}
