package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// Status holds the fields of a node's status that the harness uses.
type Status struct {
	ID string `json:"id"`
	// Role is "leader" for the leader.
	Role string `json:"role"`
	// Term is the Raft term.
	Term  uint64 `json:"term"`
	Ready bool   `json:"ready"`
	// Revision and Digest describe the node's tree.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Level is the cluster's feature level.
	Level uint64 `json:"level"`
	// CommitIndex is the last log entry that the node knows to be committed, and AppliedIndex the
	// last one applied to its tree.
	CommitIndex  uint64 `json:"commit_index"`
	AppliedIndex uint64 `json:"applied_index"`
	// SnapshotIndex is the last entry in a snapshot, or 0 if there is none.
	SnapshotIndex uint64 `json:"snapshot_index"`
}

// Status returns a node's status. It waits for at most 200 ms.
func (c *Client) Status(ctx context.Context, node string) (Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var status Status
	err := c.get(ctx, node, "/v1/status", nil, &status)
	return status, err
}

// Leader returns the node that claims to lead in the highest term, or "" if none does.
func (c *Client) Leader(ctx context.Context, nodes []string) string {
	var leader Status
	for _, node := range nodes {
		status, err := c.Status(ctx, node)
		if err == nil && status.Role == "leader" && status.Term >= leader.Term {
			leader = status
		}
	}
	return leader.ID
}

// Newest returns the revision of a linearizable read on a node. It waits until the node can serve
// it or ctx is done.
func (c *Client) Newest(ctx context.Context, node string) (uint64, error) {
	return c.revision(ctx, node, url.Values{"read": {"linearizable"}})
}

// Reach waits until a node has at least the given revision or ctx is done, and returns the node's
// revision.
func (c *Client) Reach(ctx context.Context, node string, revision uint64) (uint64, error) {
	return c.revision(ctx, node, url.Values{"revision": {strconv.FormatUint(revision, 10)}})
}

// revision runs a minimal query to get the response's revision.
func (c *Client) revision(ctx context.Context, node string, query url.Values) (uint64, error) {
	status, body, err := c.send(ctx, http.MethodPost, node, "/v1/query", query, []byte(`{"query":1}`))
	if err != nil {
		return 0, err
	}
	var answer success
	err = decode(status, body, &answer)
	return answer.Revision, err
}

// Dump returns a node's whole tree once it has at least the given revision.
func (c *Client) Dump(ctx context.Context, node string, revision uint64) (history.Dump, error) {
	var root success
	query := url.Values{"revision": {strconv.FormatUint(revision, 10)}}
	if err := c.get(ctx, node, itemPath(""), query, &root); err != nil {
		return history.Dump{}, err
	}
	items, err := itemsOf(root.Value)
	if err != nil {
		return history.Dump{}, err
	}
	status, err := c.Status(ctx, node)
	if err != nil {
		return history.Dump{}, err
	}
	if status.Revision != root.Revision {
		return history.Dump{}, fmt.Errorf("%w: node %s went from revision %d to %d while it was read", ErrUnexpected, node, root.Revision, status.Revision)
	}
	return history.Dump{Node: node, Revision: root.Revision, Digest: status.Digest, Items: items, Root: root.Value}, nil
}

// itemsOf returns the write numbers of all items that hold one. Items are two levels below the
// root.
func itemsOf(root json.RawMessage) (map[string]int64, error) {
	var collections map[string]map[string]json.RawMessage
	if err := json.Unmarshal(root, &collections); err != nil {
		return nil, fmt.Errorf("%w: the root is not an object of objects: %w", ErrUnexpected, err)
	}
	items := map[string]int64{}
	for collection, members := range collections {
		for key, value := range members {
			if number, err := numberOf(value); err == nil {
				items[collection+"/"+key] = number
			}
		}
	}
	return items, nil
}

// numberOf returns the number that a write stored: the value itself, or its only field.
func numberOf(value json.RawMessage) (int64, error) {
	var number int64
	if json.Unmarshal(value, &number) == nil {
		return number, nil
	}
	var fields map[string]int64
	if err := json.Unmarshal(value, &fields); err != nil || len(fields) != 1 {
		return 0, fmt.Errorf("%w: an item holds %s, want a number or one field with a number", ErrUnexpected, value)
	}
	for _, field := range fields {
		number = field
	}
	return number, nil
}

// Goroutines returns a node's goroutine count from its metrics. It waits until ctx is done.
func (c *Client) Goroutines(ctx context.Context, node string) (count int, err error) {
	_, metrics, err := c.send(ctx, http.MethodGet, node, "/metrics", nil, nil)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(metrics), "\ngstate_go_goroutines ")
	_, err = fmt.Sscan(rest, &count)
	return count, err
}

const (
	// memberTimeout limits a membership change. A node must catch up before it is promoted.
	memberTimeout = 3 * time.Second
	membersPath   = "/v1/members"
)

// Operator changes the membership of a cluster. Each method is idempotent and tries the other nodes
// in turn. A change may still take effect after an error.
type Operator struct {
	client *Client
	nodes  []string
}

// Operator returns an operator that sends its requests to the given nodes.
func (c *Client) Operator(nodes []string) *Operator { return &Operator{c, nodes} }

// Lead transfers leadership to a node.
func (o *Operator) Lead(id string) error { return o.change(http.MethodPatch, id, `{"leader":true}`) }

// Add adds a non-voter, whether or not it is running.
func (o *Operator) Add(id, address string) error {
	return o.change(http.MethodPost, id, fmt.Sprintf(`{"id":%q,"address":%q}`, id, address))
}

// Promote makes a node a voter.
func (o *Operator) Promote(id string) error { return o.change(http.MethodPatch, id, `{"voter":true}`) }

// Demote makes a node a non-voter.
func (o *Operator) Demote(id string) error { return o.change(http.MethodPatch, id, `{"voter":false}`) }

// Remove removes a node from the cluster.
func (o *Operator) Remove(id string) error { return o.change(http.MethodDelete, id, "") }

func (o *Operator) change(method, id, body string) error {
	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
	defer cancel()
	path := membersPath
	if method != http.MethodPost {
		path += "/" + id
	}
	var problems []error
	for _, node := range o.nodes {
		if node == id {
			continue
		}
		query := url.Values{"timeout": {(memberTimeout / 2).String()}}
		status, answer, err := o.client.send(ctx, method, node, path, query, []byte(body))
		if err == nil && status == http.StatusOK {
			return nil
		}
		if err == nil {
			err = unexpected(status, answer)
		}
		problems = append(problems, err)
	}
	return fmt.Errorf("%s of member %s: %w", method, id, errors.Join(problems...))
}

// Voters returns the sorted IDs of the voters, as a node knows them.
func (c *Client) Voters(ctx context.Context, node string) ([]string, error) {
	var known struct {
		Members []struct {
			ID    string `json:"id"`
			Voter bool   `json:"voter"`
		} `json:"members"`
	}
	if err := c.get(ctx, node, membersPath, nil, &known); err != nil {
		return nil, err
	}
	var voters []string
	for _, member := range known.Members {
		if member.Voter {
			voters = append(voters, member.ID)
		}
	}
	slices.Sort(voters)
	return voters, nil
}

// backupTimeout limits a backup or a restore, each of which transfers the whole tree.
const backupTimeout = 20 * time.Second

// Backup takes a linearizable backup from a node. If the result is nil, the answer says why.
func (c *Client) Backup(ctx context.Context, node string) ([]byte, history.Answer) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	query := url.Values{"read": {"linearizable"}, "timeout": {nodeTimeout.String()}}
	status, body, err := c.send(ctx, http.MethodGet, node, "/v1/backup", query, nil)
	switch {
	case err != nil:
		return nil, history.Answer{Detail: err.Error()}
	case status == http.StatusNotFound:
		// The release does not support backups.
		return nil, history.Answer{Detail: unexpected(status, body).Error()}
	case status != http.StatusOK:
		_, answer := failed(history.Request{}, status, body)
		return nil, answer
	}
	return body, history.Answer{}
}

// Restore restores a backup through a node.
func (c *Client) Restore(ctx context.Context, node string, backup []byte) (history.Kind, history.Answer) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	request := history.Request{Function: history.Restore, Node: node}
	status, body, err := c.Send(ctx, node, Message{
		Method: http.MethodPost, Path: "/v1/restore", Query: url.Values{"timeout": {backupTimeout.String()}},
		Header: http.Header{"Content-Type": {"application/octet-stream"}}, Body: backup,
	})
	switch {
	case err != nil:
		return history.Info, history.Answer{Detail: err.Error()}
	case status != http.StatusOK:
		return failed(request, status, body)
	}
	return done(request, status, body)
}
