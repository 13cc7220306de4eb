package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
)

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
