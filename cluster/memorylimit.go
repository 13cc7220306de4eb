package cluster

import (
	"io/fs"
	"math"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// unlimitedMemory represents a limit that is unset or unknown. Sums of a few such values do not
// overflow.
const unlimitedMemory = 1 << 60

// ProcessMemoryLimit returns the memory available to this process in bytes: the
// smallest of its cgroup limit (version 1 or 2, including all ancestors), the Go
// runtime's soft limit (GOMEMLIMIT), the machine's RAM, and RLIMIT_DATA less what
// thread stacks and the runtime's tables take from it. On macOS it considers only the
// soft limit and the RAM, and on other systems only the soft limit. If no limit is
// known, it returns 1<<60.
// It is the default of [Config].MemoryBudget.
func ProcessMemoryLimit() uint64 {
	return min(uint64(debug.SetMemoryLimit(-1)), systemMemoryLimit(), unlimitedMemory) // -1 only reads
}

// cgroupMemoryLimit returns the smallest memory limit of the process's cgroups and
// their ancestors. root is the root of the file system.
func cgroupMemoryLimit(root fs.FS) uint64 {
	limit := uint64(math.MaxUint64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID, controllers, path
		if len(fields) < 3 {
			continue
		}
		fsType, file := "cgroup2", "memory.max"
		if slices.Contains(strings.Split(fields[1], ","), "memory") {
			fsType, file = "cgroup", "memory.limit_in_bytes"
		} else if fields[1] != "" {
			continue
		}
		for _, dir := range cgroupDirectories(string(mounts), fsType, fields[2]) {
			text, _ := fs.ReadFile(root, path.Join(".", dir, file))
			if bytes, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil { // else "max"
				limit = min(limit, bytes)
			}
		}
	}
	return limit
}

// cgroupDirectories returns the directories of a cgroup and its visible ancestors. In a
// container, the mount's root is often the cgroup itself.
func cgroupDirectories(mountinfo, fsType, group string) (dirs []string) {
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		mount, filesystem := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(filesystem) < 3 || filesystem[0] != fsType ||
			fsType == "cgroup" && !slices.Contains(strings.Split(filesystem[2], ","), "memory") {
			continue
		}
		mountRoot, mountPoint := mount[3], mount[4]
		dirs = append(dirs, mountPoint)
		below, _ := strings.CutPrefix(group+"/", strings.TrimSuffix(mountRoot, "/")+"/")
		for dir := path.Join("/", below); dir != "/"; dir = path.Dir(dir) {
			dirs = append(dirs, path.Join(mountPoint, dir))
		}
	}
	return dirs
}
