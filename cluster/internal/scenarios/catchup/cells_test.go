package catchup

import (
	"math"
	"strings"
	"time"
)

// gridCell is one situation in which a member returns with a backlog. Times are in milliseconds.
type gridCell struct {
	name string
	// Each site has an uplink of mbit whose router queues for at most queue. bucket bytes pass at once after a pause.
	mbit          float64
	queue, bucket int
	// far is the round trip to the member, and near that between the others. Each direction adds up to jitter.
	far, near, jitter int
	// flush is the member's. A snapshot needs two flushes before its first byte is read, and one after its last.
	flush int
	// The member misses count writes of size bytes.
	count, size int
	// live is the size of ten writes a second during the catch-up, or 0.
	live int
	// with lists the options:
	//	json      the values are JSON documents instead of random bytes
	//	proxy     connections have no slow start, as behind a proxy
	//	downlink  only the link into the member is limited
	//	snapshot  the log no longer has the writes
	//	needed    the other follower dies, so that the quorum needs the member
	//	two       two of five members return, 2 s apart
	//	reroute   after 1 s, the round trip to the member grows by 200 ms
	//	drop      after 2 s, the links lose half of their rate
	//	lossN     N % of the segments to and from the member are lost, for N from 1 to 9
	//	patient   the timeouts are ten round trips, as the manual advises
	//	tls       the members use TLS
	//	old       the members grant no receipts, like releases up to v0.8.0
	//	handover  after 2 s, the leader hands over to the other follower
	//	lasting   the live writes continue for 15 s after the catch-up
	//	fast      the cell is also in the fast tier
	//	unjudged  the cell is only printed, because an election depends on luck
	with string
}

func (c gridCell) has(option string) bool { return strings.Contains(c.with, option) }

// loss returns the share of the segments that are lost.
func (c gridCell) loss() float64 {
	if _, percent, ok := strings.Cut(c.with, "loss"); ok {
		return float64(percent[0]-'0') / 100
	}
	return 0
}

var gridCells = []gridCell{
	// name, mbit, queue, bucket, far, near, jitter, flush, count, size, live, with
	{"lan-small", 1000, 5, 0, 1, 1, 0, 2, 4000, 128, 128, ""},
	{"lan-large", 1000, 5, 0, 1, 1, 0, 2, 400, 50_000, 128, ""},
	{"lan-flush100", 1000, 5, 0, 1, 1, 0, 100, 1500, 4000, 128, "json"},
	{"lan-flush400", 1000, 5, 0, 1, 1, 0, 400, 1500, 4000, 0, ""},
	{"lan-snapshot", 1000, 5, 0, 2, 2, 0, 10, 300, 50_000, 128, "snapshot"},
	{"region-30", 100, 50, 0, 30, 30, 2, 5, 1500, 8000, 128, "json"},
	{"far150-proxy", 1000, 50, 0, 150, 1, 0, 0, 4000, 128, 0, "proxy"},
	{"far150", 1000, 50, 0, 150, 1, 0, 2, 4000, 128, 0, ""},
	{"far150-large", 100, 50, 0, 150, 2, 0, 2, 400, 50_000, 128, ""},
	{"far150-snapshot", 100, 50, 0, 150, 2, 0, 2, 300, 50_000, 0, "snapshot"},
	{"far300-jitter", 100, 50, 0, 300, 10, 30, 10, 1000, 4000, 128, "json"},
	{"far300-patient", 100, 50, 0, 300, 10, 30, 10, 1000, 4000, 128, "json patient"},
	{"all80-flush100", 100, 50, 0, 80, 80, 0, 100, 1500, 4000, 128, ""},
	{"all150-flush150", 100, 50, 0, 150, 150, 0, 150, 2000, 200, 0, "json"},
	{"all150-jitter", 50, 50, 0, 150, 150, 20, 20, 1000, 4000, 128, ""},
	{"all250-flush400-proxy", 1000, 20, 0, 250, 250, 0, 400, 2000, 1000, 0, "proxy"},
	{"all250-flush400", 100, 20, 0, 250, 250, 0, 400, 2000, 1000, 0, "fast"},
	{"far250-flush400", 100, 50, 0, 250, 2, 0, 400, 2000, 1000, 128, ""},
	{"50M-deep", 50, 1000, 0, 20, 20, 0, 5, 800, 24_000, 128, ""},
	{"10M-deep", 10, 1000, 0, 10, 10, 0, 2, 400, 24_000, 128, ""},
	{"10M-deep-idle-proxy", 10, 1000, 0, 10, 10, 0, 2, 800, 8000, 0, "proxy"},
	{"10M-deep-small", 10, 1000, 32_000, 10, 10, 0, 2, 4000, 500, 128, "json"},
	{"10M-deep-busy", 10, 1000, 0, 10, 10, 0, 2, 800, 8000, 25_000, ""},
	{"10M-deep-flush400", 10, 1000, 0, 10, 10, 0, 400, 800, 8000, 128, ""},
	{"10M-deep-far150", 10, 1000, 0, 150, 10, 0, 2, 800, 8000, 128, "json"},
	{"10M-deep-far400-proxy", 10, 1000, 0, 400, 10, 0, 2, 800, 8000, 0, "proxy"},
	{"10M-deep-all80-jitter", 10, 1000, 0, 80, 80, 20, 100, 800, 8000, 128, ""},
	{"10M-deep-1MB", 10, 1000, 0, 10, 10, 0, 2, 8, 900_000, 128, ""},
	{"10M-deep-snapshot", 10, 1000, 0, 10, 10, 0, 2, 160, 50_000, 128, "snapshot"},
	{"10M-deep-snapshot-flush200", 10, 1000, 0, 10, 10, 0, 200, 320, 50_000, 128, "snapshot"},
	{"10M-deep-far150-snapshot-flush400", 10, 1000, 0, 150, 10, 0, 400, 160, 50_000, 128, "snapshot tls"},
	{"2M-deep-snapshot-flush200", 2, 1000, 0, 10, 10, 0, 200, 100, 10_000, 128, "snapshot fast"},
	{"10M-deep-needed", 10, 1000, 0, 30, 30, 0, 100, 800, 8000, 0, "needed"},
	{"10M-deep-two", 10, 1000, 0, 20, 20, 0, 2, 800, 8000, 128, "two"},
	{"10M-deep-drop", 10, 1000, 0, 20, 20, 0, 2, 800, 8000, 128, "drop"},
	{"10M-queue200", 10, 200, 0, 40, 40, 0, 10, 800, 8000, 128, ""},
	{"10M-shallow", 10, 10, 0, 40, 40, 0, 10, 800, 8000, 128, "json"},
	{"10M-shallow-reroute", 10, 20, 0, 20, 10, 0, 2, 160, 50_000, 0, "snapshot reroute"},
	{"10M-downlink", 10, 500, 0, 60, 2, 0, 10, 800, 8000, 128, "downlink"},
	{"10M-downlink-jitter100", 10, 500, 0, 60, 2, 100, 10, 800, 8000, 0, "downlink"},
	{"4M-deep-jitter", 4, 1000, 32_000, 40, 40, 30, 20, 600, 4000, 128, "json"},
	{"1M-deep-4k-proxy", 1, 1000, 0, 10, 10, 0, 0, 400, 4000, 0, "proxy fast"},
	{"1M-deep-4k", 1, 1000, 32_000, 10, 10, 0, 2, 400, 4000, 128, "json"},
	{"1M-deep-small", 1, 1000, 0, 40, 40, 5, 20, 3000, 128, 128, ""},
	{"1M-deep-100k", 1, 1000, 0, 10, 10, 0, 2, 12, 100_000, 0, ""},
	{"1M-deep-far150-flush100", 1, 1000, 32_000, 150, 10, 0, 100, 300, 4000, 0, "unjudged"},
	{"1M-deep-snapshot", 1, 1000, 0, 20, 20, 0, 2, 300, 4000, 128, "snapshot json fast"},
	{"1M-shallow", 1, 50, 0, 40, 40, 0, 10, 300, 4000, 128, ""},
	{"1M-deep-tls", 1, 1000, 0, 20, 20, 0, 2, 150, 4000, 128, "tls fast"},
	{"10M-deep-far150-tls-snapshot", 10, 1000, 0, 150, 10, 0, 2, 160, 50_000, 128, "tls snapshot"},
	{"10M-deep-far-quorum", 10, 1000, 0, 10, 150, 0, 2, 800, 8000, 0, ""},
	{"500k-deep", 0.5, 1000, 0, 10, 10, 0, 2, 400, 2000, 0, ""},
	{"far150-loss1", 100, 50, 0, 150, 2, 0, 2, 160, 50_000, 128, "snapshot loss1"},
	{"10M-far150-loss3", 10, 100, 0, 150, 10, 0, 2, 160, 50_000, 128, "snapshot loss3"},
	{"10M-queue200-loss5", 10, 200, 0, 40, 10, 0, 2, 160, 50_000, 128, "loss5"},
	{"1M-deep-loss1", 1, 1000, 0, 40, 10, 0, 2, 300, 4000, 128, "loss1"},
}

func gridMs(ms int) time.Duration { return time.Duration(ms) * time.Millisecond }

const gridFirstWindow = 14_480

// bound is the least time without compression: a dial, a handshake, TCP's slow start, the values and the flushes.
func (c gridCell) bound() time.Duration {
	const entryBytes = 120 // about what an entry adds to its value on the wire
	bytes, rate, trip := float64(c.count*(c.size+entryBytes)), c.mbit*125_000, float64(c.far+c.jitter)/1000
	seconds := 2.5*trip + float64(c.flush)/1000
	if c.has("snapshot") {
		seconds += snapshotFlushes * float64(c.flush) / 1000
	}
	if c.has("two") {
		bytes *= 2
	}
	if c.has("drop") {
		seconds, bytes, rate = seconds+2, bytes-2*rate, rate/2
	}
	for window := float64(gridFirstWindow); !c.has("proxy") && window < min(bytes, rate*trip); window *= 2 {
		seconds, bytes = seconds+trip, bytes-window
	}
	return time.Duration((seconds + bytes/(rate-float64(20*c.live))) * 1e9)
}

// limit allows a quarter more than the bound, and a round trip and a flush for each 4 MiB and for a few requests more.
func (c gridCell) limit() time.Duration {
	requests := 3 + int(math.Ceil(float64(c.count*c.size)/(4<<20)))
	limit := c.bound()*5/4 + gridMs(requests*(c.far+6*c.jitter+c.flush)+300)
	if c.loss() > 0 {
		limit += 7 * time.Second // the bound has no retransmissions, and their number varies widely
	}
	return limit
}
