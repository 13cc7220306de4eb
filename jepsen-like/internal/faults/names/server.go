package names

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"strings"
	"sync"
)

// The parts of a DNS message that the server uses.
const (
	longestQuery      = 512
	headerBytes       = 12
	typeAndClassBytes = 4
	typeA, classIN    = 1, 1
	// responseFlags marks an authoritative response of a recursive server.
	responseFlags                   = 0x8580
	codeServerFailure, codeNotFound = 2, 3
	// questionName is a compressed name that points to the question.
	questionName = 0xc000 | headerBytes
)

// Serve answers DNS queries until conn is closed. It never forwards a query.
func (t *Table) Serve(conn net.PacketConn) {
	var answering sync.WaitGroup
	defer answering.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for {
		query := make([]byte, longestQuery)
		size, from, err := conn.ReadFrom(query)
		if err != nil {
			return
		}
		answering.Go(func() {
			if response := t.respond(ctx, query[:size]); response != nil {
				_, _ = conn.WriteTo(response, from) // the resolver treats a lost response as a timeout
			}
		})
	}
}

// respond returns the response to a query, or nil to send none.
func (t *Table) respond(ctx context.Context, query []byte) []byte {
	host, end, ok := parseQuestion(query)
	if !ok {
		return nil
	}
	var code, answers uint16
	var record []byte
	switch address, failure := t.lookup(ctx, host); {
	case failure == Timeout:
		return nil
	case failure == ServerFailure:
		code = codeServerFailure
	case failure == NotFound:
		code = codeNotFound
	case binary.BigEndian.Uint16(query[end-typeAndClassBytes:]) == typeA:
		// The two zeros are the TTL.
		answers, record = 1, append(words(questionName, typeA, classIN, 0, 0, net.IPv4len), address.AsSlice()...)
	}
	header := words(binary.BigEndian.Uint16(query), responseFlags|code, 1, answers, 0, 0)
	return slices.Concat(header, query[headerBytes:end], record)
}

// parseQuestion returns the name in a query's first question, and the offset of that question's end.
func parseQuestion(query []byte) (host string, end int, ok bool) {
	var labels []string
	at := headerBytes
	for at < len(query) && query[at] != 0 {
		next := min(at+1+int(query[at]), len(query))
		labels, at = append(labels, string(query[at+1:next])), next
	}
	end = at + 1 + typeAndClassBytes
	return strings.Join(labels, "."), end, end <= len(query)
}

func words(values ...uint16) (encoded []byte) {
	for _, value := range values {
		encoded = binary.BigEndian.AppendUint16(encoded, value)
	}
	return encoded
}
