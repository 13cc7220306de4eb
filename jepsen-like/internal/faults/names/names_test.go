package names

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
)

func TestServerAndTableGiveTheSameResults(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var table Table
	var serving sync.WaitGroup
	serving.Go(func() { table.Serve(conn) })
	defer serving.Wait()
	defer conn.Close()
	resolver := net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", conn.LocalAddr().String())
	}}
	table.Set(Of("a"), netip.MustParseAddr("10.0.0.1"))
	for _, test := range []struct {
		id          string
		fault, want Failure
	}{{"a", "", ""}, {"b", "", NotFound}, {"a", NotFound, NotFound}, {"a", ServerFailure, ServerFailure}} {
		table.SetFault(Fault{Failure: test.fault})
		check := func(addresses []string, err error) {
			t.Helper()
			var got Failure
			if failed, ok := errors.AsType[*net.DNSError](err); ok {
				got = Failure(failed.Err)
			}
			if got != test.want || got == "" && !slices.Equal(addresses, []string{"10.0.0.1"}) {
				t.Errorf("%+v: got %v, %v", test, addresses, err)
			}
		}
		check(table.LookupHost(t.Context(), Of(test.id)))
		check(resolver.LookupHost(t.Context(), Of(test.id)+"."))
	}
}

func TestTruncatedQueryGetsNoResponse(t *testing.T) {
	query := slices.Concat(words(7, 0, 1, 0, 0, 0), []byte("\x01a\x04test\x00"), words(typeA, classIN))
	for size := range len(query) + 1 {
		if response := new(Table).respond(t.Context(), query[:size]); (response != nil) != (size == len(query)) {
			t.Errorf("%d of %d bytes got the response %x", size, len(query), response)
		}
	}
}
