package nodes

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"
)

const (
	// endTimeout is how long a graceful shutdown may take. The node transfers leadership and
	// abandons other work after 8 s.
	endTimeout = 20 * time.Second
	// openTimeout is how long a node may take to open its data directory.
	openTimeout = 30 * time.Second
	// retryPause is the pause between requests to a node that is not listening yet.
	retryPause = 10 * time.Millisecond
)

// Errors for nodes that do not stop or start in time.
var (
	errShutdownTimeout = fmt.Errorf("the node did not exit within %v", endTimeout)
	errOpenTimeout     = fmt.Errorf("the node neither opened its data directory nor exited within %v", openTimeout)
)

// End sends SIGTERM to a node and waits for it to exit. An exit status other than 0 is a crash.
func (c *Cluster) End(id string) error {
	ending, err := c.terminate(id)
	if ending == nil || err != nil {
		return err
	}
	select {
	case <-ending.ended:
		return nil
	case <-time.After(endTimeout):
		return fmt.Errorf("node %s: %w", id, errShutdownTimeout)
	}
}

// terminate sends SIGTERM to the node's process and returns it, or nil if the node is stopped.
func (c *Cluster) terminate(id string) (ending *process, err error) {
	err = c.with(id, func(n *node) error {
		if ending = n.process; ending == nil {
			return nil
		}
		return terminateLocked(ending)
	})
	return ending, err
}

func terminateLocked(p *process) error {
	p.asked = true
	return ignoreEnded(sendTerm(p.command.Process))
}

// Succeed sends SIGTERM to a node and starts its next process at once. That process may exit with
// status 1 until Open has seen it open the data directory. A stopped node is simply started.
func (c *Cluster) Succeed(id string) error {
	return c.with(id, func(n *node) error {
		former := n.process
		if former == nil {
			return c.spawnLocked(n, n.storage.damaged.Load())
		}
		if err := terminateLocked(former); err != nil {
			return err
		}
		n.predecessor, n.process = former, nil
		return c.spawnLocked(n, true)
	})
}

// Open starts a node if it is stopped, and waits until it responds or exits.
func (c *Cluster) Open(id string) (opened bool, err error) {
	n, err := c.node(id)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), openTimeout)
	defer cancel()
	if err := c.awaitPredecessor(ctx, n); err != nil {
		return false, err
	}
	if err := c.Start(id); err != nil {
		return false, err
	}
	if opened, err = c.awaitResponse(ctx, n); opened {
		c.accept(n)
	}
	return opened, err
}

// accept records that the node has opened its data directory. Damaged files then stay, and the
// process may still fail on them. A process that opened an undamaged directory may no longer exit,
// even if it started while its predecessor held the lock.
func (c *Cluster) accept(n *node) {
	n.storage.mu.Lock()
	defer n.storage.mu.Unlock()
	damaged := n.storage.originals != nil
	n.storage.acceptLocked()
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.process != nil && !damaged && !n.dismissed {
		n.process.excuse.Opened()
	}
}

// awaitPredecessor waits until the previous process has released the data directory and the
// addresses.
func (c *Cluster) awaitPredecessor(ctx context.Context, n *node) error {
	_, former := c.processes(n)
	if former == nil {
		return nil
	}
	select {
	case <-former.ended:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("predecessor of node %s: %w", n.id, errShutdownTimeout)
	}
}

// awaitResponse waits for any HTTP response, which the node sends only after it has opened its data
// directory. It returns false if the process exits first.
func (c *Cluster) awaitResponse(ctx context.Context, n *node) (bool, error) {
	present, _ := c.processes(n)
	if present == nil {
		return false, nil
	}
	transport := &http.Transport{
		DialContext:       c.network.Dial(new(net.Dialer).DialContext),
		DisableKeepAlives: true,
	}
	client := &http.Client{Transport: transport, Timeout: time.Second}
	for {
		response, err := client.Get("http://" + c.network.Place(n.id).HTTP + "/v1/status")
		if err == nil {
			return true, response.Body.Close()
		}
		select {
		case <-present.ended:
			return false, nil
		case <-ctx.Done():
			return false, fmt.Errorf("node %s: %w: %w", n.id, errOpenTimeout, err)
		case <-time.After(retryPause):
		}
	}
}

// processes returns the node's process and its predecessor. Each is nil if it has exited.
func (c *Cluster) processes(n *node) (present, former *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return n.process, n.predecessor
}
