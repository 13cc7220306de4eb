//go:build unix

package commands_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

// These benchmarks compare two ways to do the same work. They report the CPU time of the process, which
// includes the caller, one node with a data directory, and garbage collection.

// BenchmarkImportDryRun compares import --dry-run with the import, into an empty cluster and into one in
// which every record differs from the file.
func BenchmarkImportDryRun(b *testing.B) {
	for _, state := range []string{"empty", "changed"} {
		b.Run(state, func(b *testing.B) {
			forEachSize(b, func(b *testing.B, records []customer) {
				next, before := exportOf(b, records, 0), exportOf(b, records, 1)
				with := func(flag string) work {
					return func(n servedNode) func() {
						if state == "changed" {
							n.importJSON(b, before, "--yes")
						}
						return func() { n.importJSON(b, next, flag) }
					}
				}
				compareCPU(b, with("--dry-run"), with("--yes"))
			})
		})
	}
}

// BenchmarkBulkDocs compares CouchDB's _bulk_docs with Node.Apply, for new records. The bodies are encoded beforehand.
func BenchmarkBulkDocs(b *testing.B) {
	const recordsPerRequest = 50_000
	forEachSize(b, func(b *testing.B, records []customer) {
		type document struct {
			ID string `json:"_id"`
			customer
		}
		var bodies [][]byte
		for part := range slices.Chunk(records, recordsPerRequest) {
			var docs []document
			for _, r := range part {
				docs = append(docs, document{r.key, r})
			}
			body, err := json.Marshal(map[string]any{"docs": docs})
			must(b, err)
			bodies = append(bodies, body)
		}
		compareCPU(b, func(n servedNode) func() {
			return func() {
				for _, body := range bodies {
					response, err := http.Post(n.url+"/couch/customers/_bulk_docs", "application/json", bytes.NewReader(body))
					must(b, err)
					_, err = io.Copy(io.Discard, response.Body)
					must(b, err)
					response.Body.Close()
				}
				n.checkCount(b, len(records))
			}
		}, insertEmbedded(b, records))
	})
}

// BenchmarkClientTransact compares the Go client's Transact with Node.Apply.
func BenchmarkClientTransact(b *testing.B) {
	forEachSize(b, func(b *testing.B, records []customer) {
		compareCPU(b, func(n servedNode) func() {
			return func() {
				remote, err := client.New(client.Config{Addresses: []string{n.url}, Timeout: web.MaxTimeout})
				must(b, err)
				defer remote.Close()
				for part := range slices.Chunk(records, recordsPerTransaction) {
					_, err = remote.Transact(b.Context(), client.Transaction{Then: operations(part, client.Insert)})
					must(b, err)
				}
				n.checkCount(b, len(records))
			}
		}, insertEmbedded(b, records))
	})
}

// recordsPerTransaction is close to the limit of 4,096 operations.
const recordsPerTransaction = 4000

func insertEmbedded(b *testing.B, records []customer) work {
	return func(n servedNode) func() {
		return func() {
			for part := range slices.Chunk(records, recordsPerTransaction) {
				_, err := n.Apply(b.Context(), operations(part, cluster.Insert)...)
				must(b, err)
			}
			n.checkCount(b, len(records))
		}
	}
}

func operations[Op any](records []customer, insert func(tree.Path, any) Op) []Op {
	ops := make([]Op, len(records))
	for i, r := range records {
		ops[i] = insert(tree.Path{"customers", r.key}, r)
	}
	return ops
}

type customer struct {
	key    string
	Name   string   `json:"name"`
	Email  string   `json:"email"`
	Orders int      `json:"orders"`
	Active bool     `json:"active"`
	Tags   []string `json:"tags"`
}

func forEachSize(b *testing.B, run func(b *testing.B, records []customer)) {
	for _, size := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			records := make([]customer, size)
			for i := range records {
				key := fmt.Sprintf("c%06d", i)
				records[i] = customer{key, "Customer " + key, key + "@example.com", i % 90, i%3 > 0, []string{"retail", "north"}}
			}
			run(b, records)
		})
	}
}

// exportOf returns a state with the records as JSON, after adding a number of orders to each.
func exportOf(b *testing.B, records []customer, orders int) string {
	byKey := make(map[string]customer, len(records))
	for _, r := range records {
		r.Orders += orders
		byKey[r.key] = r
	}
	text, err := json.Marshal(map[string]any{"customers": byKey})
	must(b, err)
	return string(text)
}

// work prepares a new node, and returns the function to measure.
type work func(n servedNode) (measured func())

// compareCPU runs subject and baseline in turns, and reports their CPU times and the ratio of those.
func compareCPU(b *testing.B, subject, baseline work) {
	var subjectTime, baselineTime time.Duration
	for b.Loop() {
		subjectTime += cpuTimeOf(b, subject)
		baselineTime += cpuTimeOf(b, baseline)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(subjectTime.Seconds()*1000/float64(b.N), "cpu-ms/op")
	b.ReportMetric(baselineTime.Seconds()*1000/float64(b.N), "baseline-cpu-ms/op")
	b.ReportMetric(float64(subjectTime)/float64(baselineTime), "ratio")
}

func cpuTimeOf(b *testing.B, prepare work) time.Duration {
	const shortElection = 100 * time.Millisecond
	node, err := cluster.Open(b.Context(), cluster.Config{Dev: true, Dir: b.TempDir(), HeartbeatTimeout: shortElection, ElectionTimeout: shortElection})
	must(b, err)
	defer node.Close()
	mux := http.NewServeMux()
	mux.Handle("/", web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true}))
	mux.Handle("/couch/", http.StripPrefix("/couch", couch.Handler(node, couch.Config{Authorize: policy.Everyone})))
	server := httptest.NewServer(mux)
	defer server.Close()
	measured := prepare(servedNode{node, server.URL})
	runtime.GC()
	before := cpuTime(b)
	measured()
	return cpuTime(b) - before
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// servedNode is a node with its HTTP API at url, and its CouchDB API at url/couch.
type servedNode struct {
	*cluster.Node
	url string
}

func (n servedNode) importJSON(b *testing.B, text, flag string) {
	result := clitest.Run(b.Context(), text, "import", "-", flag, "--addr", n.url, "--timeout", "1m")
	if result.Code != cli.ExitOK {
		b.Fatal(result.Stderr)
	}
}

func (n servedNode) checkCount(b *testing.B, want int) {
	customers, _ := n.Tree().Get(tree.Path{"customers"})
	if customers.Len() != want {
		b.Fatalf("the node has %d records, want %d", customers.Len(), want)
	}
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
