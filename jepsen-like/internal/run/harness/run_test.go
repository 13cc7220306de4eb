package harness

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// The tests of whole runs are in package sim, which has a working cluster.

// stubNodes are three nodes that accept every command and serve nothing.
type stubNodes struct{}

func (stubNodes) IDs() []string          { return []string{"a", "b", "c"} }
func (stubNodes) Running(string) bool    { return true }
func (stubNodes) Start(string) error     { return nil }
func (stubNodes) Starts(string) int      { return 1 }
func (stubNodes) Kill(string) error      { return nil }
func (stubNodes) CanPause() error        { return nil }
func (stubNodes) Pause(string) error     { return nil }
func (stubNodes) Resume(string) error    { return nil }
func (stubNodes) Crashes() []nodes.Crash { return nil }

func (stubNodes) Addresses() map[string]string {
	return map[string]string{"a": "http://a", "b": "http://b", "c": "http://c"}
}

// noPause are nodes that cannot be paused.
type noPause struct{ stubNodes }

var errRigid = errors.New("nothing can be paused here")

func (noPause) CanPause() error { return errRigid }

func TestRunListsMissingFaults(t *testing.T) {
	for _, test := range []struct {
		names   string
		missing bool
	}{
		{nemesis.Every, true},
		{nemesis.KillName, false},
	} {
		var out bytes.Buffer
		c := noPause{}
		config := Config{Clients: 3, Workloads: []string{workload.Every}, Nemeses: []string{test.names}}
		h, err := New(config, c, nemesis.OfNodes(c), deadNetwork{}, &bytes.Buffer{}, &out)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := h.Run(ctx); err == nil {
			t.Error("a run that was interrupted has a verdict")
		}
		if got := strings.Contains(out.String(), "missing: nemesis pause: nothing can be paused here"); got != test.missing {
			t.Errorf("%s: says that faults are missing: %v, want %v\n%s", test.names, got, test.missing, out.String())
		}
	}
}

// deadNetwork refuses every connection.
type deadNetwork struct{}

var errDead = errors.New("network is dead")

func (deadNetwork) RoundTrip(*http.Request) (*http.Response, error) { return nil, errDead }

func TestBootstrapFailureIsHarnessError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := Config{Clients: 3, Workloads: []string{workload.Every}, Nemeses: []string{nemesis.KillName}}
		h, err := New(config, stubNodes{}, nemesis.OfNodes(stubNodes{}), deadNetwork{}, io.Discard, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		_, err = h.Run(t.Context())
		if !errors.Is(err, errNotConverged) || !errors.Is(err, errDead) {
			t.Errorf("error %v, want %v because of %v", err, errNotConverged, errDead)
		}
	})
}
