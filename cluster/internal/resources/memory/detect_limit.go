package memory

import (
	"io/fs"
	"math"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// Unlimited represents a limit that is unset or unknown. Sums of a few such values do not
// overflow.
const Unlimited = 1 << 60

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
		// Above memory.high the kernel throttles the process, which is as bad for a member as being killed.
		fsType, files := "cgroup2", []string{"memory.max", "memory.high"}
		if slices.Contains(strings.Split(fields[1], ","), "memory") {
			fsType, files = "cgroup", []string{"memory.limit_in_bytes"}
		} else if fields[1] != "" {
			continue
		}
		for _, dir := range cgroupDirectories(string(mounts), fsType, fields[2]) {
			if fsType == "cgroup" {
				limit = min(limit, hierarchicalLimit(root, dir))
			}
			for _, file := range files {
				text, _ := fs.ReadFile(root, path.Join(".", dir, file))
				if bytes, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil { // else "max"
					limit = min(limit, bytes)
				}
			}
		}
	}
	return limit
}

// hierarchicalLimit returns the limit that a version 1 cgroup reports for itself and all its ancestors,
// including those that a container cannot see.
func hierarchicalLimit(root fs.FS, dir string) uint64 {
	stat, _ := fs.ReadFile(root, path.Join(".", dir, "memory.stat"))
	for line := range strings.Lines(string(stat)) {
		if text, ok := strings.CutPrefix(line, "hierarchical_memory_limit "); ok {
			if bytes, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64); err == nil {
				return bytes
			}
		}
	}
	return math.MaxUint64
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

// addressSpace is the memory that a process can count on addressing: 2 GiB on a 32-bit platform,
// however much RAM the machine has. It also keeps the size of the state within an int.
const addressSpace = math.MaxInt

// ProcessLimit is cluster.ProcessMemoryLimit.
func ProcessLimit() uint64 {
	return min(uint64(debug.SetMemoryLimit(-1)), HardLimit()) // -1 only reads
}

// HardLimit is like [ProcessLimit], but ignores the Go runtime's soft limit.
func HardLimit() uint64 { return min(systemMemoryLimit(), addressSpace, Unlimited) }
