package httpserver

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/descriptors"
	"example.com/gstate/internal/shares"
	"example.com/gstate/transport/memnet"
)

// crowdedPort is a port of gstate run whose connections all arrive under one pressure. It is its own listener,
// with a backlog that holds every client of a test.
type crowdedPort struct {
	net.Listener
	t       *testing.T
	backlog chan net.Conn
	// peak is the largest number of connections that were open at once.
	peak atomic.Int64
}

func (p *crowdedPort) Accept() (net.Conn, error) {
	if c, ok := <-p.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// byCount is a pressure that is Scarce until the port has taken all scarce descriptors, and then Reserved.
const byCount descriptors.Pressure = -1

func withCrowdedPort(t *testing.T, pressure descriptors.Pressure, test func(*testing.T, *crowdedPort)) {
	synctest.Test(t, func(t *testing.T) {
		listener, err := memnet.New().Host("server").Listen(t.Context(), "server:80")
		if err != nil {
			t.Fatal(err)
		}
		p := &crowdedPort{Listener: listener, t: t, backlog: make(chan net.Conn, 1000)}
		server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			switch time.Sleep(10 * time.Millisecond); r.URL.Path {
			case "/slow":
				time.Sleep(600 * time.Millisecond)
			case "/slower":
				time.Sleep(2 * idleGrace)
			}
		})}
		l := limitConnections(server, shares.MaxConnections)
		l.pressureOn = func(net.Conn) descriptors.Pressure {
			l.mu.Lock()
			defer l.mu.Unlock()
			p.peak.Store(max(p.peak.Load(), int64(len(l.mu.open))))
			switch {
			case pressure != byCount:
				return pressure
			case len(l.mu.open) > descriptors.Step()*3/2:
				return descriptors.Reserved
			}
			return descriptors.Scarce
		}
		go server.Serve(p)
		defer server.Close()
		defer close(p.backlog)
		test(t, p)
		if peak := int(p.peak.Load()); pressure == descriptors.Scarce && peak >= descriptors.Step()*3/2 {
			t.Errorf("%d connections have taken all scarce descriptors", peak)
		}
	})
}

func (p *crowdedPort) dial() net.Conn {
	client, server := net.Pipe()
	p.t.Cleanup(func() { client.Close() })
	p.backlog <- server
	return client
}

func succeeds(c net.Conn, request string) bool { return statusOf(c, request) == http.StatusOK }

// statusOf returns 0 if there is no response.
func statusOf(c net.Conn, request string) int {
	io.WriteString(c, request+" HTTP/1.1\r\nHost: s\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	return response.StatusCode
}

func TestBurstsOfSlowClientsAreNotDisplaced(t *testing.T) {
	for _, pressure := range []descriptors.Pressure{descriptors.Low, descriptors.Scarce} {
		withCrowdedPort(t, pressure, func(t *testing.T, p *crowdedPort) {
			var failed atomic.Int32
			for range 3 { // each burst leaves its connections open
				var clients sync.WaitGroup
				for range 200 {
					clients.Go(func() {
						c := p.dial()
						if time.Sleep(idleGrace / 2); !succeeds(c, "PUT /") {
							failed.Add(1)
						}
					})
				}
				clients.Wait()
				time.Sleep(2 * idleGrace) // without a gap, the bursts would be a lasting overload
			}
			if failed.Load() != 0 {
				t.Errorf("under pressure %d, %d writes have failed", pressure, failed.Load())
			}
		})
	}
}

func TestSilentConnectionsDelayAProbeByLessThanASecond(t *testing.T) {
	withCrowdedPort(t, descriptors.Scarce, func(t *testing.T, p *crowdedPort) {
		for range 3 {
			for range 400 {
				p.dial()
			}
			if began := time.Now(); !succeeds(p.dial(), "GET /healthz") || time.Since(began) >= time.Second {
				t.Errorf("the probe has failed or was late, after %v", time.Since(began))
			}
			time.Sleep(idleGrace * 2 / 3)
		}
	})
}

// The first pause shows only that the port is busy, and the second that the queued clients are silent.
func TestSilentConnectionsBehindSlowWritesDelayAProbeByTwoPauses(t *testing.T) {
	withCrowdedPort(t, byCount, func(t *testing.T, p *crowdedPort) {
		var clients sync.WaitGroup
		defer clients.Wait()
		for range descriptors.Step() * 5 / 4 {
			c := p.dial()
			clients.Go(func() { statusOf(c, "PUT /slower") })
			synctest.Wait()
		}
		time.Sleep(time.Millisecond)
		for range 400 {
			p.dial()
		}
		time.Sleep(time.Millisecond)
		if began := time.Now(); !succeeds(p.dial(), "GET /healthz") || time.Since(began) > idleGrace*9/4 {
			t.Errorf("the probe has failed or was late, after %v", time.Since(began))
		}
	})
}

func TestAbandonedKeepAliveDelaysNobody(t *testing.T) {
	withCrowdedPort(t, descriptors.Scarce, func(t *testing.T, p *crowdedPort) {
		for i := range 200 {
			if began := time.Now(); !succeeds(p.dial(), "PUT /") || time.Since(began) > 10*time.Millisecond {
				t.Fatalf("write %d has failed or was late, after %v", i, time.Since(began))
			}
		}
	})
}

func TestOnlyALongIdleConnectionMakesRoom(t *testing.T) {
	for _, idle := range []time.Duration{idleGrace - time.Millisecond, idleGrace} {
		withCrowdedPort(t, descriptors.Low, func(t *testing.T, p *crowdedPort) {
			oldest := p.dial()
			time.Sleep(idle)
			for range descriptors.Step() {
				p.dial()
			}
			synctest.Wait()
			if served := succeeds(oldest, "PUT /"); served != (idle < idleGrace) {
				t.Errorf("a connection that was idle for %v is served: %v", idle, served)
			}
		})
	}
}

func TestSlowWritesDelayAProbeByLessThanASecond(t *testing.T) {
	// A request that is read before the port fills keeps its connection, which is idle after the response.
	for name, betweenClients := range map[string]func(){"at once": func() {}, "one after another": synctest.Wait} {
		t.Run(name, func(t *testing.T) {
			withCrowdedPort(t, byCount, func(t *testing.T, p *crowdedPort) {
				var clients sync.WaitGroup
				defer clients.Wait()
				for range 2 {
					for range 300 {
						c := p.dial()
						clients.Go(func() {
							if status := statusOf(c, "PUT /slow"); status != http.StatusOK && status != http.StatusTooManyRequests {
								t.Errorf("a write has the status %d", status)
							}
						})
						betweenClients()
					}
					if began := time.Now(); !succeeds(p.dial(), "GET /healthz") || time.Since(began) >= time.Second {
						t.Errorf("the probe has failed or was late, after %v", time.Since(began))
					}
				}
			})
		})
	}
}

func TestWritesThatOutlastAPauseGetNoClientDisplaced(t *testing.T) {
	for range 5 { // two timers end the pause together, and either can win
		for _, busy := range []int{0, descriptors.Step() * 5 / 4} {
			withCrowdedPort(t, byCount, func(t *testing.T, p *crowdedPort) {
				const handshake = 20 * time.Millisecond
				var clients sync.WaitGroup
				var displaced atomic.Int32
				for _, burst := range []int{busy, 300} {
					for range burst {
						c := p.dial()
						clients.Go(func() {
							io.WriteString(c, "PUT") // returns when the port has accepted c
							if time.Sleep(handshake); statusOf(c, " /slower") == 0 {
								displaced.Add(1)
							}
						})
					}
					time.Sleep(2 * handshake)
				}
				if clients.Wait(); displaced.Load() != 0 {
					t.Errorf("after %d earlier writes, %d writes got no response", busy, displaced.Load())
				}
			})
		}
	}
}
