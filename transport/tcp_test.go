package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// addressBook maps the IDs of nodes opened by openTCP to their addresses.
type addressBook struct{ sync.Map }

func (b *addressBook) resolve(id string) (string, bool) {
	address, ok := b.Load(id)
	if !ok {
		return "", false
	}
	return address.(string), true
}

// openTCP opens a node on a free port of the loopback interface.
func openTCP(tb testing.TB, book *addressBook, id string, network Network) *Transport {
	tb.Helper()
	t, err := Open(tb.Context(), Config{
		Network: network, Listen: "127.0.0.1:0", Cluster: "test", ID: id, Resolve: book.resolve,
	})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { t.Close() })
	t.Handle(kindEcho, echo)
	t.Handle(kindWait, waitForEnd)
	book.Store(id, t.Addr().String())
	return t
}

func TestCallsOverTCP(t *testing.T) {
	var book addressBook
	a, b := openTCP(t, &book, "a", nil), openTCP(t, &book, "b", nil)
	var calls sync.WaitGroup
	for i := range 200 {
		calls.Go(func() {
			from, to := a, "b"
			if i%2 == 0 {
				from, to = b, "a"
			}
			body := bytes.Repeat([]byte{byte(i)}, 1000*i)
			got, err := from.Call(t.Context(), to, kindEcho, bytes.Clone(body))
			if err != nil || !bytes.Equal(got, body) {
				t.Errorf("body of %d bytes came back with %d, %v", len(body), len(got), err)
			}
		})
	}
	calls.Wait()
}

func TestCloseOverTCPLeaksNothing(t *testing.T) {
	var book addressBook
	a, b := openTCP(t, &book, "a", nil), openTCP(t, &book, "b", nil)
	waiting := make(chan error)
	go func() {
		_, err := a.Call(t.Context(), "b", kindWait, nil)
		waiting <- err
	}()
	if _, err := b.Call(t.Context(), "a", kindEcho, nil); err != nil {
		t.Fatal(err)
	}
	nonMember, err := net.Dial("tcp", b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nonMember.Close()
	layer := a.StreamLayer()
	b.StreamLayer()
	raftStream, err := layer.Dial("b", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if left := ownGoroutines(); !slices.ContainsFunc(left, inCall) {
		t.Error("the calls of an open transport are not among the goroutines that the test looks at")
	}
	b.Close()
	for _, c := range []net.Conn{nonMember, raftStream} {
		if _, err := io.ReadAll(c); err != nil && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("connection to a closed transport: %v", err)
		}
	}
	if err := <-waiting; err == nil {
		t.Error("the call returned a response")
	}
	a.Close()
	for _, stack := range ownGoroutines() {
		t.Errorf("still runs after Close:\n%s", stack)
	}
}

// inCall matches a goroutine that serves a connection.
func inCall(stack string) bool { return strings.Contains(stack, "(*Transport).serveConn") }

// ownGoroutines returns the stacks of the goroutines that are running transport code. Counting
// goroutines would be unreliable, because one that Close has waited for may not have exited yet.
func ownGoroutines() []string {
	stacks := make([]byte, 1<<20)
	stacks = stacks[:runtime.Stack(stacks, true)]
	var own []string
	for stack := range strings.SplitSeq(string(stacks), "\n\n") {
		code, _, _ := strings.Cut(stack, "\ncreated by ")
		if strings.Contains(code, "example.com/gstate/transport.(*") && !strings.Contains(code, "example.com/gstate/transport.Test") {
			own = append(own, stack)
		}
	}
	return own
}

func TestOpenWithAddressInUseOverTCP(t *testing.T) {
	var book addressBook
	a := openTCP(t, &book, "a", nil)
	_, err := Open(t.Context(), Config{
		Listen: a.Addr().String(), Cluster: "test", ID: "b", Resolve: book.resolve,
	})
	if !errors.Is(err, ErrAddressInUse) || !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("error is %v", err)
	}
}
