//lint:file-ignore SA1019 Existing services still use package h2c.

package frameworks

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/transport/memnet"
)

func TestShutdownDrainsAnH2CConnectionOnlyWhileItIsBusy(t *testing.T) {
	for _, c := range []struct {
		// The shutdown begins 1 s after the request.
		request, stop time.Duration
		want          string
	}{
		{0, 50 * time.Millisecond, "done<nil>"},
		{4 * time.Second, 3500 * time.Millisecond, "done<nil>"},
		{time.Hour, 8 * time.Second, "aborted"},
	} {
		for _, place := range []string{"handler", "middleware", "handler with a detached context"} {
			t.Run(fmt.Sprint(c.request, ",", place), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					network := memnet.New()
					listener, err := network.Host("app").Listen(t.Context(), "app:80")
					if err != nil {
						t.Fatal(err)
					}
					addressType := fmt.Sprintf("%T", listener.Addr())
					server := &http.Server{
						Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
							select {
							case <-time.After(c.request):
								io.WriteString(w, "done")
							case <-r.Context().Done():
								io.WriteString(w, "canceled")
							}
						}),
						ConnState: func(conn net.Conn, _ http.ConnState) {
							if got := fmt.Sprintf("%T", conn.RemoteAddr()); got != addressType {
								t.Errorf("the server's own hook got an address of type %s, want %s", got, addressType)
							}
						},
					}
					options := service.Options{Server: server, Listener: listener}
					withH2C := func(next http.Handler) http.Handler {
						h2 := new(http2.Server)
						// This gives h2 its own pool of channels. The global one cannot be shared between bubbles.
						http2.ConfigureServer(new(http.Server), h2)
						return h2c.NewHandler(next, h2)
					}
					switch place {
					case "middleware":
						options.Middleware = withH2C
					case "handler with a detached context":
						options.Middleware = func(next http.Handler) http.Handler {
							return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
								next.ServeHTTP(w, r.WithContext(context.WithoutCancel(r.Context())))
							})
						}
						fallthrough
					default:
						server.Handler = withH2C(server.Handler)
					}
					ctx, stop := context.WithCancel(t.Context())
					done, response := make(chan error, 1), make(chan string, 1)
					go func() {
						done <- service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, options, nil)
					}()

					var protocols http.Protocols
					protocols.SetUnencryptedHTTP2(true)
					client := http.Client{Transport: &http.Transport{Protocols: &protocols, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
						return network.Host("user").Dial(ctx, address)
					}}}
					defer client.CloseIdleConnections()
					time.Sleep(time.Second)
					go func() {
						got, err := client.Get("http://app/")
						if err != nil {
							response <- "aborted"
							return
						}
						defer got.Body.Close()
						body, err := io.ReadAll(got.Body)
						response <- fmt.Sprint(string(body), err)
					}()
					time.Sleep(time.Second)
					began := time.Now()
					stop()
					if err := <-done; err != nil || time.Since(began) > c.stop {
						t.Errorf("Run has returned %v after %v, want nil within %v", err, time.Since(began), c.stop)
					}
					if got := <-response; got != c.want {
						t.Errorf("got %q, want %q", got, c.want)
					}
				})
			})
		}
	}
}

// slowConn reads at most 1.6 MB a second.
type slowConn struct{ net.Conn }

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(time.Duration(n) * 625 * time.Nanosecond)
	return n, err
}

// Only real TCP has a send buffer that a reset discards.
func TestShutdownDeliversAFinishedH2CResponseToASlowClient(t *testing.T) {
	const size = 1 << 20
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, size))
		stop()
	})
	ready, done := make(chan struct{}), make(chan error, 1)
	options := service.Options{
		Server:          &http.Server{Handler: h2c.NewHandler(handler, new(http2.Server))},
		Listener:        listener,
		ShutdownTimeout: time.Minute,
	}
	go func() {
		done <- service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, options, func(s *service.Service) error {
			s.Go(func(ctx context.Context) error {
				defer close(ready)
				for s.Ready(ctx) != nil && ctx.Err() == nil {
					time.Sleep(time.Millisecond)
				}
				return nil
			})
			return nil
		})
	}()
	select {
	case <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	client := http.Client{Transport: &http.Transport{Protocols: &protocols, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return slowConn{conn}, err
	}}}
	defer client.CloseIdleConnections()
	response, err := client.Get("http://" + listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if n, err := io.Copy(io.Discard, response.Body); n != size || err != nil {
		t.Errorf("got %d of %d bytes and the error %v", n, size, err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}
