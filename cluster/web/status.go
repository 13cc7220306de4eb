package web

import (
	"context"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
)

// status is cluster.Status as JSON.
type status struct {
	ID            string       `json:"id"`
	Cluster       string       `json:"cluster"`
	Role          cluster.Role `json:"role"`
	Leader        string       `json:"leader"`
	Term          uint64       `json:"term"`
	Ready         bool         `json:"ready"`
	Revision      uint64       `json:"revision"`
	Digest        string       `json:"digest"`
	Remembered    uint64       `json:"remembered"`
	Items         int          `json:"items"`
	Level         uint64       `json:"level"`
	KnownLevel    uint64       `json:"known_level"`
	CommitIndex   uint64       `json:"commit_index"`
	AppliedIndex  uint64       `json:"applied_index"`
	SnapshotIndex uint64       `json:"snapshot_index"`
	DiskFree      uint64       `json:"disk_free"`
	DiskLow       bool         `json:"disk_low"`
	// Error says why the node has stopped by itself, and is empty otherwise.
	Error string `json:"error"`
}

// health is the answer of a node that runs, and of one that is ready.
type health struct {
	Status string `json:"status"`
}

// status answers with what the node knows of itself, also when it has stopped.
func (h *handler) status(_ context.Context, c *call) error {
	s := h.node.Status()
	body := status{
		ID:            s.ID,
		Cluster:       s.Cluster,
		Role:          s.Role,
		Leader:        s.Leader,
		Term:          s.Term,
		Ready:         s.Ready,
		Revision:      s.Revision,
		Digest:        s.Digest.String(),
		Remembered:    s.Remembered,
		Items:         s.Items,
		Level:         s.Level,
		KnownLevel:    s.KnownLevel,
		CommitIndex:   s.CommitIndex,
		AppliedIndex:  s.AppliedIndex,
		SnapshotIndex: s.SnapshotIndex,
		DiskFree:      s.DiskFree,
		DiskLow:       s.DiskLow,
	}
	if s.Err != nil {
		body.Error = s.Err.Error()
	}
	return answer(c.w, http.StatusOK, body)
}

// health is for whoever restarts what has stopped.
func (h *handler) health(_ context.Context, c *call) error {
	if err := h.ended(); err != nil {
		return err
	}
	return answer(c.w, http.StatusOK, health{Status: "ok"})
}

// ready is for whoever sends traffic to those that can take it.
func (h *handler) ready(_ context.Context, c *call) error {
	if err := h.node.Status().NotReady; err != nil {
		return err
	}
	return answer(c.w, http.StatusOK, health{Status: "ready"})
}

// ended returns why the node has ended, or nil while it runs. Unlike its
// status, this costs nothing.
func (h *handler) ended() error {
	select {
	case <-h.node.Done():
		return closed(h.node.Err())
	default:
		return nil
	}
}

// closed returns the error of a node that has ended; the reason is nil when it
// was closed.
func closed(reason error) error {
	if reason == nil {
		return cluster.ErrClosed
	}
	return fmt.Errorf("%w: it stopped after a failure: %v", cluster.ErrClosed, reason)
}
