package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"example.com/gstate/jepsen-like/history"
)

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
