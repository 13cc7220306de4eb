package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// demoNode is one node of the demo: its process, and a client for that node only.
type demoNode struct {
	id string
	// base is the node's URL.
	base string
	// nodes calls only this node, so responses reflect its local state.
	nodes *client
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
	addresses, err := freeAddresses(2 * demoSize)
	if err != nil {
		return nil, err
	}
	instances := make([]*demoNode, demoSize)
	peers := make([]string, demoSize)
	for n := range instances {
		id := string(rune('a' + n))
		peers[n] = id + "=" + addresses[n]
		nodes, err := newClient([]string{addresses[demoSize+n]}, callTimeout, credentials{})
		if err != nil {
			return nil, err
		}
		instances[n] = &demoNode{id: id, base: nodes.bases[0], nodes: nodes, log: filepath.Join(dir, id+".log")}
	}
	for n, i := range instances {
		i.arguments = []string{
			"run", "--until-input-ends", "--page", string(pageWrite), "--id", i.id, "--data", filepath.Join(dir, i.id),
			"--http", addresses[demoSize+n], "--peers", strings.Join(peers, ","),
			"--heartbeat", demoRaftTimeout.String(), "--election", demoRaftTimeout.String(),
		}
	}
	return instances, nil
}

// start starts the process of the instance, which must not be running.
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

// write sends one write to this node and returns its revision. method is the HTTP method, and value
// is JSON or empty. The timeout is callTimeout, and the errors are those of client.call.
func (i *demoNode) write(ctx context.Context, method string, path tree.Path, value string) (uint64, error) {
	target, err := statePath(path)
	if err != nil {
		return 0, err
	}
	body, err := i.nodes.call(ctx, request{method: method, path: target, body: []byte(value), write: true})
	if err != nil {
		return 0, err
	}
	answer, err := parseResponse(body)
	return answer.Revision, err
}

// read evaluates a query on the node's local tree and decodes the result. It leaves into unchanged
// if there is no result.
func (i *demoNode) read(ctx context.Context, shape string, into any) (uint64, error) {
	return i.query(ctx, request{body: []byte(`{"query":` + shape + `}`)}, into)
}

// query sends a query and decodes its result into into. It returns the revision
// of the tree that was read.
func (i *demoNode) query(ctx context.Context, r request, into any) (uint64, error) {
	r.method, r.path = http.MethodPost, "/v1/query"
	body, err := i.nodes.call(ctx, r)
	if err != nil {
		return 0, err
	}
	answer, err := parseResponse(body)
	if err != nil || !answer.found() {
		return answer.Revision, err
	}
	if err := json.Unmarshal(answer.Result, into); err != nil {
		return 0, fmt.Errorf("cannot decode the result of %s: %w", r.body, err)
	}
	return answer.Revision, nil
}

// status returns the node's status.
func (i *demoNode) status(ctx context.Context) (nodeStatus, error) {
	var s nodeStatus
	_, err := i.nodes.fetch(ctx, "/v1/status", &s)
	return s, err
}

// awaitRevision waits until the node has applied revision or, if that is 0, every write acknowledged
// before the call. It returns the node's revision.
func (i *demoNode) awaitRevision(ctx context.Context, revision uint64) (uint64, error) {
	query := url.Values{"read": {readLinearizable}}
	if revision > 0 {
		query = url.Values{"revision": {strconv.FormatUint(revision, 10)}}
	}
	// Any query would do. This one has a small result.
	var leaves map[string]any
	return i.query(ctx, request{query: query, body: []byte(`{"query":1}`)}, &leaves)
}

// getAt returns the value at path once the node has applied revision.
func (i *demoNode) getAt(ctx context.Context, path tree.Path, revision uint64) (json.RawMessage, error) {
	target, err := statePath(path)
	if err != nil {
		return nil, err
	}
	query := url.Values{"revision": {strconv.FormatUint(revision, 10)}}
	body, err := i.nodes.call(ctx, request{method: http.MethodGet, path: target, query: query})
	if err != nil {
		return nil, fmt.Errorf("read of %s: %w", path, err)
	}
	answer, err := parseResponse(body)
	return answer.Value, err
}
