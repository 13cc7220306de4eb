package web

import (
	"context"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// reportIdentity adds the cluster's identity to a response and returns it, if the node has one.
func (h *handler) reportIdentity(w http.ResponseWriter) (identity string) {
	if node, ok := h.node.(identityReporter); ok {
		identity = node.Identity()
	}
	if identity != "" {
		w.Header().Set(api.IdentityHeader, identity)
	}
	return identity
}

// status serves the local node's status, even if the node has stopped.
func (h *handler) status(_ context.Context, c *call) error {
	s := h.node.Status()
	body := api.Status{
		ID:            s.ID,
		Cluster:       s.Cluster,
		Identity:      s.Identity,
		Role:          string(s.Role),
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
		Upstream:      s.Upstream,
		Staleness:     s.Staleness.Seconds(),
	}
	if b := s.Backup; b.Every > 0 {
		body.Backup = api.BackupStatus{Every: b.Every.Seconds(), Age: b.Age.Seconds(), Name: b.Name, Taken: b.Taken.UTC(), Revision: b.Revision, Problem: b.Problem}
	}
	if s.NotReady != nil {
		body.NotReady = s.NotReady.Error()
	}
	if node, ok := h.node.(memoryReporter); ok {
		body.Memory = api.Memory(node.Memory())
	}
	if node, ok := h.node.(workReporter); ok {
		body.WorkMemory = api.WorkMemory(node.WorkMemory())
	}
	if _, ok := h.node.(mirrorReporter); ok {
		body.Mirrors = h.ownMirrors(s.ID)
	}
	if s.Err != nil {
		body.Error = s.Err.Error()
	}
	return respond(c.w, http.StatusOK, body)
}

// health serves the liveness probe.
func (h *handler) health(_ context.Context, c *call) error {
	if err := h.stoppedErr(); err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, map[string]string{"status": "ok"})
}

// ready serves the readiness probe.
func (h *handler) ready(_ context.Context, c *call) error {
	if err := h.node.Status().NotReady; err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, map[string]string{"status": "ready"})
}

// stoppedErr returns an error if the node has stopped. It is much cheaper than Node.Status.
func (h *handler) stoppedErr() error {
	select {
	case <-h.node.Done():
		if reason := h.node.Err(); reason != nil {
			return fmt.Errorf("%w: it stopped after a failure: %v", cluster.ErrClosed, reason)
		}
		return cluster.ErrClosed
	default:
		return nil
	}
}
