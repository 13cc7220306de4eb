package memory

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestCgroupMemoryLimit(t *testing.T) {
	const v2 = "1 0 0:1 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n"
	for name, c := range map[string]struct {
		groups, mounts string
		files          map[string]string
		want           uint64
	}{
		"none":      {"", "", nil, math.MaxUint64},
		"unlimited": {"0::/a\n", v2, map[string]string{"a/memory.max": "max\n"}, math.MaxUint64},
		"high":      {"0::/a/b\n", v2, map[string]string{"a/memory.high": "250\n", "a/b/memory.high": "max\n", "a/b/memory.max": "500\n"}, 250},
		"namespace": {"0::/\n", v2, map[string]string{"memory.max": "300\n"}, 300},
		"ancestor":  {"0::/a/b/c\n", v2, map[string]string{"a/memory.max": "200\n", "a/b/memory.max": "max\n", "a/b/c/memory.max": "500\n", "x/memory.max": "1\n"}, 200},
		"version 1": {"5:cpu:/x\n4:memory:/a/b\n0::/\n", "1 0 0:1 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n",
			map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n", "memory/a/b/memory.limit_in_bytes": "400\n", "memory/x/memory.limit_in_bytes": "1\n"}, 400},
		"version 1 in a container": {"4:memory:/docker/1/job\n", "1 0 0:1 /docker/1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			map[string]string{"memory/memory.limit_in_bytes": "600\n", "memory/job/memory.limit_in_bytes": "550\n"}, 550},
		"version 1 with a hidden parent": {"4:memory:/pod/1\n", "1 0 0:1 /pod/1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712\n", "memory/memory.stat": "cache 1\nhierarchical_memsw_limit 900\nhierarchical_memory_limit 700\n"}, 700},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}, "proc/self/mountinfo": {Data: []byte(c.mounts)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupMemoryLimit(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
