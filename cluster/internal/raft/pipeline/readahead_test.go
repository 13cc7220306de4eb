package pipeline

import (
	"bytes"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Like a TLS connection, a net.Pipe returns at most one write from each read.
func TestMessagesInSeparateRecordsShareAnFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := ReadAhead(near)
		defer conn.Close()
		go func() {
			defer far.Close()
			for i := range uint64(100) {
				m := message{term: 1, previous: position{i, 1}, entries: []*raft.Log{{Index: i + 1, Term: 1}}}
				far.Write(m.frame(nil))
				time.Sleep(time.Millisecond)
			}
		}()
		var batches []int
		err := Serve(conn, "a", func(request *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
			batches = append(batches, len(request.Entries))
			time.Sleep(time.Second)
			return &raft.AppendEntriesResponse{Term: 1, Success: true}, nil
		})
		if err != io.EOF || !slices.Equal(batches, []int{1, 99}) {
			t.Errorf("got batches %v and error %v, want [1 99] and EOF", batches, err)
		}
	})
}

func TestReadAheadIsBoundedAndClosesWhileFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn, sent, written := ReadAhead(near), bytes.Repeat([]byte("abcde"), receiveBufferBytes), make(chan int)
		go func() {
			n, _ := far.Write(sent)
			written <- n
		}()
		synctest.Wait()
		got := make([]byte, 2*receiveBufferBytes)
		if _, err := io.ReadFull(conn, got); err != nil || !bytes.HasPrefix(sent, got) {
			t.Errorf("the bytes differ, error %v", err)
		}
		synctest.Wait()
		conn.Close()
		if ahead := <-written - len(got); ahead != receiveBufferBytes {
			t.Errorf("read %d bytes ahead, want %d", ahead, receiveBufferBytes)
		}
	})
}
