package cluster_test

import (
	"bufio"
	"debug/buildinfo"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
)

// TestEmbeddingBringsTheseModules pins the modules and packages that cluster depends on. Every
// service that embeds a node inherits them, so an addition must be deliberate.
func TestEmbeddingBringsTheseModules(t *testing.T) {
	want := []string{
		"github.com/hashicorp/go-hclog", "github.com/hashicorp/raft", "github.com/hashicorp/raft-boltdb/v2", "go.etcd.io/bbolt",
		// Indirect dependencies.
		"github.com/armon/go-metrics", "github.com/boltdb/bolt", "github.com/fatih/color",
		"github.com/hashicorp/go-immutable-radix", "github.com/hashicorp/go-metrics", "github.com/hashicorp/go-msgpack/v2",
		"github.com/hashicorp/golang-lru", "github.com/mattn/go-colorable", "github.com/mattn/go-isatty", "golang.org/x/sys",
	}
	slices.Sort(want)
	modules, own := dependencies(t, "example.com/gstate/cluster")
	if !slices.Equal(modules, want) {
		t.Errorf("cluster brings\n%s\nwant\n%s", strings.Join(modules, "\n"), strings.Join(want, "\n"))
	}
	for _, name := range own {
		if regexp.MustCompile("^(cmd|cluster/(web|couch|wal|clustertest|bench))(/|$)").MatchString(name) {
			t.Errorf("cluster brings %s", name)
		}
	}
	if modules, own := dependencies(t, "example.com/gstate/tree"); len(modules) > 0 || len(own) > 1 {
		t.Errorf("tree brings %v and %v", modules, own)
	}
}

// dependencies returns the external modules, and the packages of this module, that name depends on.
func dependencies(t *testing.T, name string) (modules, own []string) {
	const format = "{{with .Module}}{{if .Main}}{{$.ImportPath}}{{else}}{{.Path}}{{end}}{{end}}"
	output, err := exec.Command("go", "list", "-deps", "-f", format, name).Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.FieldsSeq(string(output)) {
		if short, ours := strings.CutPrefix(line, "example.com/gstate/"); ours {
			own = append(own, short)
		} else {
			modules = append(modules, line)
		}
	}
	slices.Sort(modules)
	return slices.Compact(modules), own
}

// idle is how long BenchmarkEmbedding observes idle processes.
const idle = 10 * time.Second

// BenchmarkEmbedding compares the footprint of an idle node with that of bare hashicorp/raft and
// its store, and of an empty program. Each runs as three processes, one per member.
func BenchmarkEmbedding(b *testing.B) {
	for _, program := range []string{"hello", "engine", "node"} {
		b.Run(program, func(b *testing.B) {
			binary := filepath.Join(b.TempDir(), program)
			if output, err := exec.Command("go", "build", "-o", binary, "./testdata/embedding/"+program).CombinedOutput(); err != nil {
				b.Fatalf("%v: %s", err, output)
			}
			file, err := os.Stat(binary)
			if err != nil {
				b.Fatal(err)
			}
			info, err := buildinfo.ReadFile(binary)
			if err != nil {
				b.Fatal(err)
			}
			started := runProcesses(b, binary, 0)
			idled := runProcesses(b, binary, idle)
			b.ReportMetric(0, "ns/op") // meaningless here
			b.ReportMetric(float64(file.Size())/1e6, "MB")
			b.ReportMetric(float64(len(info.Deps)), "modules")
			b.ReportMetric(float64(started.open.Microseconds())/1e3, "ms-to-open")
			b.ReportMetric(float64(idled.resident)/1e6, "MB-resident")
			b.ReportMetric(100*float64(idled.processor-started.processor)/float64(idle), "%-of-a-core")
		})
	}
}

// cost is the average resource usage of one process.
type cost struct {
	open      time.Duration
	processor time.Duration
	resident  int64
}

// runProcesses runs three processes until all are ready, and then for idle.
func runProcesses(b *testing.B, binary string, idle time.Duration) (average cost) {
	addresses := []string{scenarios.FreeAddress(b), scenarios.FreeAddress(b), scenarios.FreeAddress(b)}
	type process struct {
		*exec.Cmd
		end   io.Closer
		lines *bufio.Scanner
	}
	var processes []process
	for i := range addresses {
		began := time.Now()
		command := exec.Command(binary, append([]string{b.TempDir(), fmt.Sprint(i)}, addresses...)...)
		command.Stderr = os.Stderr
		input, err := command.StdinPipe()
		if err != nil {
			b.Fatal(err)
		}
		output, err := command.StdoutPipe()
		if err != nil {
			b.Fatal(err)
		}
		if err := command.Start(); err != nil {
			b.Fatal(err)
		}
		lines := bufio.NewScanner(output)
		lines.Scan()
		average.open += time.Since(began) / time.Duration(len(addresses))
		processes = append(processes, process{command, input, lines})
	}
	for _, p := range processes {
		for p.lines.Text() != "ready" && p.lines.Scan() {
		}
	}
	time.Sleep(idle)
	for _, p := range processes {
		average.resident += residentBytes(p.Process.Pid) / int64(len(processes))
		p.end.Close()
		if err := p.Wait(); err != nil {
			b.Fatal(err)
		}
		average.processor += (p.ProcessState.UserTime() + p.ProcessState.SystemTime()) / time.Duration(len(processes))
	}
	return average
}

// residentBytes returns the resident set size of a process, or 0 without /proc.
func residentBytes(pid int) int64 {
	var size, resident int64
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	_, _ = fmt.Sscan(string(text), &size, &resident)
	return resident * int64(os.Getpagesize())
}
