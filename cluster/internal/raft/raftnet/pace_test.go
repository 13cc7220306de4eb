package raftnet

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/receipts"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
)

// pacedPair returns the leader's and the member's end of a connection.
func pacedPair(t *testing.T, roundTrip time.Duration) (*pacedConn, net.Conn) {
	network := memnet.New()
	network.Delay("a", "b", roundTrip)
	listener, _ := network.Host("b").Listen(t.Context(), "b:1")
	local, _ := network.Host("a").Dial(t.Context(), "b:1")
	remote, _ := listener.Accept()
	conn := newPacedConn(local, "b", &links{target: time.Second / queueShare})
	t.Cleanup(func() {
		conn.Close()
		if n := conn.links.transfers.Load(); n != 0 {
			t.Errorf("%d transfers have outlived the connection", n)
		}
		remote.Close()
	})
	return conn, remote
}

func TestFaultyReceiptsNeverHangARequest(t *testing.T) {
	const parts, faulty = 300, 50
	// The member calls fault instead of sending the receipt for the part numbered faulty. It continues if the result is true.
	receipt := []byte{receipts.Marker}
	for name, test := range map[string]struct {
		fault func(member net.Conn) bool
		want  error
	}{
		"one is lost":                  {func(net.Conn) bool { return true }, nil},
		"the rest are lost":            {func(m net.Conn) bool { io.Copy(io.Discard, m); return false }, os.ErrDeadlineExceeded},
		"late":                         {func(m net.Conn) bool { time.Sleep(9 * time.Second); m.Write(receipt); return true }, nil},
		"lost while the window drains": {func(net.Conn) bool { time.Sleep(9 * time.Second); return true }, os.ErrDeadlineExceeded},
		"one too many":                 {func(m net.Conn) bool { m.Write(bytes.Repeat(receipt, 2)); return true }, errSurplusReceipt},
		"far too many":                 {func(m net.Conn) bool { m.Write(bytes.Repeat(receipt, 9999)); return true }, errSurplusReceipt},
		"early response":               {func(m net.Conn) bool { m.Write([]byte{0}); io.Copy(io.Discard, m); return false }, nil},
		"the member stops reading":     {func(net.Conn) bool { return false }, os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn, member := pacedPair(t, 10*time.Millisecond)
				go func() {
					for part := range parts {
						if _, err := io.CopyN(io.Discard, member, receipts.Bytes); err != nil {
							return
						}
						if part != faulty {
							member.Write(receipt)
						} else if !test.fault(member) {
							return
						}
					}
					member.Write([]byte{0})
				}()
				conn.SetDeadline(time.Now().Add(time.Minute))
				_, err := conn.Write(make([]byte, parts*receipts.Bytes))
				if err == nil {
					_, err = conn.Read(make([]byte, 1))
				}
				if !errors.Is(err, test.want) {
					t.Errorf("the request ended with %v, want %v", err, test.want)
				}
				if known := conn.links.get("b"); (known.rate > 0) != (err == nil) {
					t.Errorf("after the error %v, the link is %+v", err, known)
				}
			})
		})
	}
}

func TestPacedRequestsEndWhateverTheirSizesAndPauses(t *testing.T) {
	for seed := range tier.Pick[uint64](20, 200) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			conn, remote := pacedPair(t, time.Duration(random.IntN(3))*20*time.Millisecond)
			pause := func(random *rand.Rand) {
				if random.IntN(10) == 0 {
					time.Sleep(time.Duration(random.IntN(2000)) * time.Millisecond)
				}
			}
			for range 5 {
				size := 1 + random.IntN(1<<(9+random.IntN(12)))
				go func(random *rand.Rand) {
					for read, buf := 0, make([]byte, 256<<10); read < size; pause(random) {
						n, err := remote.Read(buf)
						if err != nil {
							return
						}
						remote.Write(bytes.Repeat([]byte{receipts.Marker}, (read+n)/receipts.Bytes-read/receipts.Bytes))
						read += n
					}
					remote.Write([]byte{0, receipts.Marker})
				}(rand.New(rand.NewPCG(seed, 1)))
				conn.SetDeadline(time.Now().Add(time.Hour))
				for left := size; left > 0; pause(random) {
					n, err := conn.Write(make([]byte, min(left, 1+random.IntN(1<<(8+random.IntN(9))))))
					if left -= n; err != nil {
						t.Fatalf("seed %d: %d of %d bytes are left: %v", seed, left, size, err)
					}
				}
				var response [2]byte
				if _, err := io.ReadFull(conn, response[:]); err != nil || response != [2]byte{0, receipts.Marker} {
					t.Fatalf("seed %d: the response is %v, %v", seed, response, err)
				}
			}
		})
	}
}
