package pipeline

import (
	"bytes"
	"net"
	"sync"
)

// recordBytes is the largest payload of a TLS record.
const recordBytes = 16 << 10

// readAhead is the connection that ReadAhead returns.
type readAhead struct {
	net.Conn
	reading sync.WaitGroup
	// changed is broadcast after each change of the fields in mu.
	changed sync.Cond

	mu struct {
		sync.Mutex
		// Invariant: arrived.Len() <= receiveBufferBytes.
		arrived bytes.Buffer
		// err follows the bytes in arrived.
		err error
	}
}

// ReadAhead returns a connection whose Read returns all the bytes that have arrived, as a TCP socket does. A TLS
// connection returns only one record, so [Serve] would merge nothing, and each message would cost an fsync.
// Any read error is final. The caller must close the result, which closes conn.
func ReadAhead(conn net.Conn) net.Conn {
	r := &readAhead{Conn: conn}
	r.changed.L = &r.mu
	r.reading.Go(func() {
		record := make([]byte, recordBytes)
		for open := true; open; {
			n, err := conn.Read(record)
			open = r.add(record[:n], err)
		}
	})
	return r
}

// add stores the result of a read, and waits until another record fits. It returns false after an error.
func (r *readAhead) add(data []byte, err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.err == nil {
		r.mu.arrived.Write(data)
		r.mu.err = err
		r.changed.Broadcast()
	}
	for r.mu.err == nil && r.mu.arrived.Len()+recordBytes > receiveBufferBytes {
		r.changed.Wait()
	}
	return r.mu.err == nil
}

func (r *readAhead) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.mu.arrived.Len() == 0 {
		if r.mu.err != nil {
			return 0, r.mu.err
		}
		r.changed.Wait()
	}
	defer r.changed.Broadcast()
	return r.mu.arrived.Read(p)
}

// Close closes the connection and waits for the goroutine that reads it.
func (r *readAhead) Close() error {
	defer r.reading.Wait()
	r.add(nil, net.ErrClosed)
	return r.Conn.Close()
}
