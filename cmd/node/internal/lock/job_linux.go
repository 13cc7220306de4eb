package lock

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ownProgram names this program even if its file was replaced or deleted.
const ownProgram = "/proc/self/exe"

// supervised is a job that runs below a supervisor; see supervisor_linux.go.
type supervised struct {
	held     *queueEntry
	messages *json.Encoder
	// group reports that the command has a process group of its own.
	group bool
	// ended is closed when all processes are gone. The fields below it may be read
	// after that.
	ended  chan struct{}
	report supervisorReport
	err    error
}

// startJob starts the command below a supervisor, or directly if /proc, which the
// supervisor needs, is missing or belongs to another PID namespace.
func startJob(command *exec.Cmd, held *queueEntry) (job, error) {
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return startChild(command)
	}
	spec := supervisorSpec{Path: []byte(command.Path), Group: !inForeground(command.Stdin), Grace: graceOf(held.TTL)}
	for _, arg := range command.Args {
		spec.Args = append(spec.Args, []byte(arg))
	}
	process, socket, err := startSupervisor(command, spec.Group)
	if err != nil {
		return nil, fmt.Errorf("starting its supervisor: %v", err)
	}
	s := &supervised{held: held, messages: json.NewEncoder(socket), group: spec.Group, ended: make(chan struct{})}
	// The deadline is read once the supervisor is running, since a slow start could
	// outlast it. If the supervisor has died, wait reports that.
	_, _ = socket.Read(make([]byte, 1))
	spec.Deadline = s.deadline()
	_ = s.messages.Encode(spec)
	go s.wait(process, socket, command.Path)
	return s, nil
}

// startSupervisor starts a supervisor with the files and environment of command,
// and returns it with a socket to it.
func startSupervisor(command *exec.Cmd, group bool) (*exec.Cmd, *os.File, error) {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	socket := os.NewFile(uintptr(ends[0]), supervisorName)
	defer syscall.Close(ends[1])
	process := &exec.Cmd{
		Path: ownProgram, Args: []string{supervisorName, strconv.Itoa(ends[1])}, Env: command.Env,
		Stdin: command.Stdin, Stdout: command.Stdout, Stderr: command.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: group},
	}
	// The socket is inherited under its own number. ExtraFiles would replace descriptor
	// 3, which the caller may have opened for COMMAND.
	if _, err = unix.FcntlInt(uintptr(ends[1]), unix.F_SETFD, 0); err == nil {
		err = process.Start()
	}
	if err != nil {
		socket.Close()
		return nil, nil, err
	}
	return process, socket, nil
}

// wait collects the supervisor and its report. If the supervisor was killed, wait
// kills the orphaned processes. It finds them by their environment, which has the
// unique path of the queue entry.
func (s *supervised) wait(process *exec.Cmd, socket *os.File, path string) {
	defer close(s.ended)
	defer socket.Close()
	unreported := json.NewDecoder(socket).Decode(&s.report)
	for killed := unreported != nil; killed; {
		if killed, _ = killAll(processesWith(lockPathVariable + "=" + s.held.Entry.String())); killed {
			time.Sleep(leftoverPoll)
		}
	}
	err := process.Wait()
	switch {
	case unreported != nil:
		s.err = fmt.Errorf("COMMAND was killed because its supervisor failed: %w", errors.Join(err, unreported))
	case s.report.Errno != 0:
		s.err = cannotRun(&fs.PathError{Op: "fork/exec", Path: path, Err: s.report.Errno})
	case err != nil:
		s.err = fmt.Errorf("copying the input or output of COMMAND: %w", err)
	case s.report.Expired: // perhaps just before a renewal reached the supervisor
		s.held.Expire()
	}
}

// deadline returns the lease's deadline on the monotonic clock. A pause between the
// two reads can only make it earlier.
func (s *supervised) deadline() time.Duration {
	now := monotonic()
	return now + s.held.Left()
}

func (s *supervised) done() <-chan struct{} { return s.ended }

func (s *supervised) renewed() { _ = s.messages.Encode(supervisorMessage{Deadline: s.deadline()}) }

func (s *supervised) forward(received os.Signal) {
	if number, ok := received.(syscall.Signal); ok && (s.group || !sentByTerminal(number)) {
		_ = s.messages.Encode(supervisorMessage{Signal: number})
	}
}

// end uses the grace period that the supervisor got at its start. It never postpones the deadline.
func (s *supervised) end(time.Duration) {
	_ = s.messages.Encode(supervisorMessage{Deadline: min(monotonic(), s.deadline())})
	<-s.ended
}

func (s *supervised) status() (int, error) { return s.report.Status, s.err }

type processEntry struct {
	pid, parent, group int
	zombie             bool
}

// listProcesses returns the processes that /proc shows.
func listProcesses() []processEntry {
	entries, _ := os.ReadDir("/proc")
	var all []processEntry
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		// The fields follow the program's name, which may itself contain parentheses.
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		p, state := processEntry{pid: pid}, ""
		if _, err := fmt.Sscan(string(stat[bytes.LastIndexByte(stat, ')')+1:]), &state, &p.parent, &p.group); err == nil {
			p.zombie = state == "Z"
			all = append(all, p)
		}
	}
	return all
}

// descendants returns the processes below root, parents first.
func descendants(root int) []processEntry {
	children := make(map[int][]processEntry)
	for _, p := range listProcesses() {
		children[p.parent] = append(children[p.parent], p)
	}
	found := children[root]
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid) // a PID reused during the scan could form a cycle
	}
	return found
}

// processesWith returns the processes that were started with variable, in the form
// NAME=value, in their environment.
func processesWith(variable string) []processEntry {
	return slices.DeleteFunc(listProcesses(), func(p processEntry) bool {
		environment, _ := os.ReadFile("/proc/" + strconv.Itoa(p.pid) + "/environ")
		return !bytes.Contains(append([]byte{0}, environment...), []byte("\x00"+variable+"\x00"))
	})
}

// killAll sends SIGKILL to the processes. It reports whether that was permitted for
// any running process, and whether it was denied for any.
func killAll(processes []processEntry) (killed, denied bool) {
	for _, p := range processes {
		// A zombie can still have running threads.
		if err := syscall.Kill(p.pid, syscall.SIGKILL); !p.zombie {
			killed, denied = killed || err == nil, denied || errors.Is(err, syscall.EPERM)
		}
	}
	return killed, denied
}
