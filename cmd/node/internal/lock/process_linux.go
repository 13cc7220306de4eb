package lock

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
)

// processEntry is an entry of the process table.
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
