package httpserver

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/transport/memnet"
)

func TestLongHeadersTakeTurnsAndShortOnesDoNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		listener, err := network.Host("server").Listen(t.Context(), "server:80")
		if err != nil {
			t.Fatal(err)
		}
		discard := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
		server := serverFor(discard)
		go server.Serve(LimitHeaders(listener))
		defer server.Close()
		send := func(text string) *bufio.Reader {
			c, err := network.Host("client").Dial(t.Context(), "server:80")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { c.Close() })
			go io.WriteString(c, text)
			return bufio.NewReader(c)
		}
		const start = "PUT / HTTP/1.1\r\nHost: s\r\n"
		long := start + "Cookie: " + strings.Repeat("x", 100<<10) + "\r\n"
		for range headerTurns {
			send(long) // never completed
		}
		time.Sleep(time.Second)
		for _, test := range []struct {
			name, request string
			took          time.Duration
		}{
			{"a long body", start + "Content-Length: 100000\r\n\r\n" + strings.Repeat("x", 100_000), 0},
			{"a long header", long + "\r\n", headerTimeout - time.Second},
			{"the next long header", long + "\r\n", 0},
		} {
			began := time.Now()
			response, err := http.ReadResponse(send(test.request), nil)
			if took := time.Since(began); err != nil || response.StatusCode != http.StatusOK || took != test.took {
				t.Errorf("%s: response %v, error %v, after %v instead of %v", test.name, response, err, took, test.took)
			}
		}
	})
}
