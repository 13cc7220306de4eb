package httpserver

import (
	"context"
	"net"
	"sync"
	"time"
	"weak"
)

const (
	// ackTimeout is how long a client may leave data or keep-alive probes unacknowledged. A write just before the
	// probes of an idle connection expire starts it again, so a vanished client lasts less than twice this time.
	ackTimeout = 30 * time.Second
	// checksPerTimeout is how often a listener looks for paused readers during one ackTimeout.
	checksPerTimeout = 3
)

// keepAlive sends three probes within ackTimeout, so that one lost packet ends no connection. Count applies only
// on a system without that timeout.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}

// Listen opens an HTTP port whose connections are of type *net.TCPConn. On Linux, the connection of a client that
// has vanished ends within a minute. Elsewhere that holds only while nothing is sent to the client.
func Listen(address string) (net.Listener, error) { return listen(address, ackTimeout) }

func listen(address string, timeout time.Duration) (net.Listener, error) {
	config := net.ListenConfig{KeepAliveConfig: keepAlive}
	config.SetMultipathTCP(false) // such a socket has no TCP_USER_TIMEOUT
	below, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, err
	}
	return &ackListener{Listener: below, timeout: timeout}, nil
}

// ackListener sets TCP_USER_TIMEOUT on its connections, because the kernel otherwise retransmits for about 15 minutes.
//
// Linux also applies that timeout to a client that acknowledges every probe but does not read, such as a paused download
// or a pager. So the listener checks its connections from time to time, and suspends the timeout for such a client.
type ackListener struct {
	net.Listener
	timeout time.Duration

	mu sync.Mutex
	// conns has the connections that the next check visits. The pointers are weak, because most connections close before it.
	conns []weak.Pointer[net.TCPConn]
	// scheduled reports that a check is due or running. Checks continue after Close, until the last connection has closed.
	scheduled bool
}

// Accept implements net.Listener.
func (l *ackListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn)
	err = adjustAckTimeout(tcp, l.timeout)
	if err == nil { // otherwise the system's default applies
		l.mu.Lock()
		defer l.mu.Unlock()
		l.conns = append(l.conns, weak.Make(tcp))
		l.scheduleLocked()
	}
	return conn, nil
}

func (l *ackListener) scheduleLocked() {
	if !l.scheduled && len(l.conns) > 0 {
		l.scheduled = true
		time.AfterFunc(l.timeout/checksPerTimeout, l.check)
	}
}

// check adjusts the timeout of each connection, and forgets those that are closed. It does not delay Accept.
func (l *ackListener) check() {
	l.mu.Lock()
	conns := l.conns
	l.conns = nil
	l.mu.Unlock()
	var open []weak.Pointer[net.TCPConn]
	for _, pointer := range conns {
		conn := pointer.Value()
		if conn == nil {
			continue
		}
		err := adjustAckTimeout(conn, l.timeout)
		if err == nil {
			open = append(open, pointer)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns, l.scheduled = append(open, l.conns...), false
	l.scheduleLocked()
}
