package demo

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"example.com/gstate/cmd/node/internal/term"
)

const (
	// demoSize is the smallest cluster that tolerates a failure.
	demoSize = 3

	// demoRaftTimeout is half the default Raft timeout. It shortens the demo's failover, and a
	// spurious election on a busy machine is harmless.
	demoRaftTimeout = 500 * time.Millisecond

	// callTimeout bounds each call of the demo. It covers several elections.
	callTimeout = 8 * time.Second

	// startTimeout bounds the time for a node to become ready, even on a busy machine.
	startTimeout = 20 * time.Second
)

// demoCluster is the state shared by the demo's scenarios: the nodes and the output. Only the goroutine
// that runs the scenarios prints.
type demoCluster struct {
	out io.Writer
	// program is the command that runs this program, for use in suggestions.
	program string
	// dir holds the nodes' data directories and logs.
	dir string
	// nodes are the nodes, ordered by ID. The first scenario creates them.
	nodes []*demoNode
	// scenario is the number of the current scenario.
	scenario int
	// failedChecks counts the failed checks.
	failedChecks int
}

// title prints the heading of the next scenario.
func (s *demoCluster) title(text string) {
	s.scenario++
	fmt.Fprintf(s.out, "\n%d. %s\n", s.scenario, text)
}

// printf prints an indented, wrapped message.
func (s *demoCluster) printf(format string, args ...any) {
	fmt.Fprintf(s.out, "   %s\n", term.Wrapped(fmt.Sprintf(format, args...), "   "))
}

// check prints the result of a check. After a failure the demo continues, to show every failure,
// but exits with a nonzero status.
func (s *demoCluster) check(ok bool, format string, args ...any) {
	verdict := "[ ok ]"
	if !ok {
		verdict, s.failedChecks = "[FAIL]", s.failedChecks+1
	}
	fmt.Fprintf(s.out, "   %s %s\n", verdict, term.Wrapped(fmt.Sprintf(format, args...), "          "))
}

// stop shuts all nodes down gracefully and waits for them, for little more than stopTimeout.
func (s *demoCluster) stop() {
	var stopping sync.WaitGroup
	for _, i := range s.nodes {
		if i.process != nil {
			stopping.Go(i.process.stop)
		}
		i.client.Close()
	}
	stopping.Wait()
}

// bootstrapLimit is the time within which the demo's cluster must bootstrap and accept writes.
const bootstrapLimit = 5 * time.Second

// bootstrap starts the nodes and waits until all are ready.
func (s *demoCluster) bootstrap(ctx context.Context) (err error) {
	s.title("Three nodes bootstrap a cluster")
	if s.nodes, err = newDemoNodes(s.dir); err != nil {
		return err
	}
	begin := time.Now()
	for _, i := range s.nodes {
		if err := i.start(); err != nil {
			return err
		}
		s.printf("node %s: %s", i.id, i.base)
	}
	for _, i := range s.nodes {
		if err := i.waitReady(ctx); err != nil {
			return err
		}
	}
	took := time.Since(begin)
	status, err := s.nodes[0].client.Status(ctx)
	if err != nil {
		return err
	}
	s.printf("They elected %s as the leader, which orders writes. Any node accepts reads and writes.", status.Leader)
	s.check(took < bootstrapLimit, "the cluster was ready after %v", took.Round(time.Millisecond))
	return nil
}
