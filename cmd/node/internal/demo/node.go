package demo

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/tree"
)

// demoNode is one node of the demo: its process, and a client for that node only.
type demoNode struct {
	id string
	// base is the node's URL.
	base string
	// client calls only this node, so responses reflect its local state.
	client *client.Client
	// log is the path of the file that receives the process's output.
	log string
	// arguments is the process's command line.
	arguments []string
	// process is the current or most recent process, or nil before the first start. It is set by
	// the goroutine that runs the scenarios, and afterwards under the fault injector's mutex.
	process *process
}

// newDemoNodes creates nodes a, b and c without starting them. Their data directories and logs are in dir.
// They share one peer list, with ports that were free a moment ago.
func newDemoNodes(dir string) ([]*demoNode, error) {
	addresses, err := proc.FreeAddresses(2 * demoSize)
	if err != nil {
		return nil, err
	}
	nodes := make([]*demoNode, demoSize)
	peers := make([]string, demoSize)
	for n := range nodes {
		id := string(rune('a' + n))
		peers[n] = id + "=" + addresses[n]
		node, err := client.New(client.Config{Addresses: []string{addresses[demoSize+n]}, Timeout: callTimeout})
		if err != nil {
			return nil, err
		}
		nodes[n] = &demoNode{id: id, base: node.Addresses()[0], client: node, log: filepath.Join(dir, id+".log")}
	}
	for n, i := range nodes {
		i.arguments = []string{
			"run", "--until-input-ends", "--page", "write", "--id", i.id, "--data", filepath.Join(dir, i.id),
			"--http", addresses[demoSize+n], "--peers", strings.Join(peers, ","),
			"--heartbeat", demoRaftTimeout.String(), "--election", demoRaftTimeout.String(),
		}
	}
	return nodes, nil
}

// start starts the process of the node, which must not be running.
func (i *demoNode) start() (err error) {
	i.process, err = startProcess(i.log, i.arguments...)
	if err != nil {
		return fmt.Errorf("starting node %s: %w", i.id, err)
	}
	return nil
}

// waitReady waits up to startTimeout until the node knows a leader and has caught up. It returns
// errExited if the process exits first.
func (i *demoNode) waitReady(ctx context.Context) error {
	late := fmt.Errorf("not ready after %v", startTimeout)
	ctx, cancel := context.WithTimeoutCause(ctx, startTimeout, late)
	defer cancel()
	if err := i.process.waitReady(ctx); err != nil {
		return fmt.Errorf("node %s: %w", i.id, err)
	}
	return nil
}

// awaitRevision waits until the node has applied revision or, if that is 0, every write acknowledged
// before the call. It returns the node's revision.
func (i *demoNode) awaitRevision(ctx context.Context, revision uint64) (uint64, error) {
	consistency := client.Linearizable()
	if revision > 0 {
		consistency = client.AtRevision(revision)
	}
	// Any query would do. This one has no result.
	result, err := i.client.Query(ctx, tree.Subtree(tree.Path{"none"}), consistency)
	return result.Revision, err
}
