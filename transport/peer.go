package transport

import "context"

// peer is one outgoing RPC connection to a node, from the start of the dial until it closes. It is
// not reused: the next call creates a new peer, which resolves the address again.
type peer struct {
	id string
	// ready is closed when the dial has finished. The fields below are immutable from then on.
	ready  chan struct{}
	client *client
	err    error
}

// connect returns the RPC connection to a node, dialing if necessary. Concurrent callers share one
// dial, which continues even if their contexts are cancelled.
func (t *Transport) connect(ctx context.Context, id string) (*client, error) {
	p, err := t.peer(id)
	if err != nil {
		return nil, err
	}
	select {
	case <-p.ready:
		return p.client, p.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// peer returns the current peer for a node. If there is none, it starts a dial.
func (t *Transport) peer(id string) (*peer, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.closed {
		return nil, ErrClosed
	}
	if p := t.mu.peers[id]; p != nil {
		return p, nil
	}
	p := &peer{id: id, ready: make(chan struct{})}
	t.mu.peers[id] = p
	t.running.Go(func() { t.runPeer(p) })
	return p, nil
}

// runPeer dials p and reads from the connection until it closes. The dial is shared, so it is
// bounded by Config.HandshakeTimeout and not by any caller's context. The peer is unregistered
// before its calls fail, so that a retry gets a new connection.
func (t *Transport) runPeer(p *peer) {
	c, limits, err := t.dialRequests(p.id)
	if err != nil {
		t.removePeer(p)
		p.err = err
		close(p.ready)
		return
	}
	p.client = newClient(c, limits, t.cfg)
	close(p.ready)
	t.start(p.client.write)
	err = p.client.receive(p.client.deliver)
	c.Close()
	t.removePeer(p)
	if t.ctx.Err() != nil {
		err = ErrClosed
	}
	p.client.fail(err)
	t.stateLog.record(stateKey{eventDial, streamRequests, p.id}, err)
}

// removePeer unregisters p, so that the next call dials again.
func (t *Transport) removePeer(p *peer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.peers, p.id)
}
