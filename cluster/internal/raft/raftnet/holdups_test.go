package raftnet

import (
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/receipts"
)

// Each transfer needs 8 s on a perfect link. The limits apply to the slowest seed and to the median of the longest queues.
func TestPacingTellsHoldUpsFromAQueue(t *testing.T) {
	for name, test := range map[string]struct {
		link             modelLink
		seeds            uint64
		seconds, queueMs int
	}{
		"steady loss":         {modelLink{rate: 512, trip: 150, loss: 3}, 5, 13, 550},
		"rare loss":           {modelLink{rate: 256, trip: 150, loss: 0.1}, 5, 10, 330},
		"loss on a near link": {modelLink{rate: 256, trip: 10, loss: 5}, 5, 10, 300},
		"jitter":              {modelLink{rate: 256, trip: 60, jitter: 100}, 11, 10, 350},
		"TLS on a slow link":  {modelLink{rate: 128, trip: 150, tls: true}, 1, 9, 160},
		"two distant members": {modelLink{rate: 256, trip: 150, others: 1}, 1, 18, 420},
	} {
		t.Run(name, func(t *testing.T) {
			var times, queues []time.Duration
			for seed := range test.seeds {
				took, queued := test.link.run(t, seed)
				times, queues = append(times, took), append(queues, queued)
			}
			slices.Sort(queues)
			took, queued := slices.Max(times), queues[len(queues)/2]
			t.Logf("%v with a queue of %v", took, queued)
			if took.Seconds() > float64(test.seconds) || queued.Milliseconds() > int64(test.queueMs) {
				t.Errorf("want at most %d s and %d ms", test.seconds, test.queueMs)
			}
		})
	}
}

// modelLink is an uplink with an endless queue and no congestion control, so that only the pacing protects it.
type modelLink struct {
	// rate is in KiB/s. trip is the round trip in ms, and each direction adds up to jitter.
	rate, trip, jitter int
	// loss is the percentage of the segments that arrive a round trip late.
	loss float64
	// tls delays each byte until the end of its record.
	tls bool
	// others is the number of further transfers, which begin 2 s apart.
	others int
}

// modelQueue is the state of a modelLink.
type modelQueue struct {
	modelLink
	mu      sync.Mutex
	random  *rand.Rand
	free    time.Time
	longest time.Duration
}

// send returns when the receipt for a segment returns, unless an earlier segment holds it up.
func (q *modelQueue) send(size int) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	wait := max(time.Until(q.free), 0) + time.Duration(size)*time.Second/time.Duration(q.rate<<10)
	q.free, q.longest = time.Now().Add(wait), max(q.longest, wait)
	trip := wait + time.Duration(q.trip+q.random.IntN(q.jitter+1)+q.random.IntN(q.jitter+1))*time.Millisecond
	due := time.Now().Add(trip)
	for 100*q.random.Float64() < q.loss {
		due = due.Add(trip)
	}
	return due
}

// modelConn returns the receipts for what is written, and a response once due is closed.
type modelConn struct {
	net.Conn
	queue       *modelQueue
	unconfirmed int
	last        time.Time
	due         chan time.Time
}

func (c *modelConn) Write(p []byte) (int, error) {
	const segment, segmentsPerRecord = 1448, 11
	for i, left := 1, len(p); left > 0; i++ {
		n := min(left, segment)
		if due := c.queue.send(n); due.After(c.last) {
			c.last = due
		}
		left, c.unconfirmed = left-n, c.unconfirmed+n
		readable := !c.queue.tls || left == 0 || i%segmentsPerRecord == 0
		for ; readable && c.unconfirmed >= receipts.Bytes; c.unconfirmed -= receipts.Bytes {
			c.due <- c.last
		}
	}
	return len(p), nil
}

func (c *modelConn) Read(p []byte) (int, error) {
	p[0] = 0
	if due, ok := <-c.due; ok {
		time.Sleep(max(time.Until(due), 1)) // the writer acts on each receipt, so the seed decides the run
		p[0] = receipts.Marker
	}
	return 1, nil
}

// run lets each transfer send what the link carries in 8 s. It returns the time for all, and the longest queueing delay.
func (l modelLink) run(t *testing.T, seed uint64) (took, queued time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		queue, links := &modelQueue{modelLink: l, random: rand.New(rand.NewPCG(seed, 0))}, &links{target: time.Second / queueShare}
		began, request := time.Now(), make([]byte, 8*l.rate<<10)
		var transfers sync.WaitGroup
		for i := range 1 + l.others {
			transfers.Go(func() {
				time.Sleep(time.Duration(i) * 2 * time.Second)
				model := &modelConn{queue: queue, due: make(chan time.Time, len(request)/receipts.Bytes)}
				conn := newPacedConn(model, "b", links)
				conn.Write(request) // Read repeats the error
				close(model.due)
				if _, err := conn.Read(make([]byte, 1)); err != nil {
					t.Error(err)
				}
			})
		}
		transfers.Wait()
		took, queued = time.Since(began), queue.longest
	})
	return took, queued
}

func TestPausesAtMostDoubleTheDeliveredRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request := newTransfer(&links{target: time.Second / 8}, "b", 0)
		window, began := request.window, time.Now()
		for request.flight < window {
			if _, err := request.reserve(window); err != nil {
				t.Fatal(err)
			}
		}
		// The first receipt takes one round trip. The member then stalls for three more.
		pauses := map[int]time.Duration{0: 100 * time.Millisecond, 1: 300 * time.Millisecond}
		for i := range window / receipts.Bytes {
			time.Sleep(pauses[i])
			if err := request.confirm(); err != nil {
				t.Fatal(err)
			}
		}
		if gain := request.rate * time.Since(began).Seconds() / float64(window); gain < 1.99 || gain > 2.01 {
			t.Errorf("the rate is %.2f times the delivered one, want 2", gain)
		}
	})
}
