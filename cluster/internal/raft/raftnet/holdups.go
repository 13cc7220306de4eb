package raftnet

import (
	"slices"
	"time"
)

const (
	// pauseShare divides links.target into the longest time between two receipts that is not a pause.
	pauseShare = 4
	// maxHoldUp is the most round trips that are deducted from a round.
	maxHoldUp = 3
	// maxHoldUpGain is the factor by which deducted pauses may raise the rate above the best that a round has delivered.
	maxHoldUpGain = 2
	// holdUpRounds exceeds the two rounds in which a single loss causes pauses.
	holdUpRounds = 4
)

// holdUps tells loss and jitter from a queue. A queue delays every receipt, but they keep coming.
// A lost or late packet causes a pause, and some receipts after it are on time.
type holdUps struct {
	// sent has the time of the write for each receipt that is due.
	sent []time.Time
	// paused is the sum of this round's pauses, and quickest its shortest wait for a receipt.
	paused, quickest time.Duration
	// perByte is the nanoseconds for a byte in each of the last rounds, without their pauses.
	perByte [holdUpRounds]float64
}

// expect records a write, after which the given number of receipts are due.
func (h *holdUps) expect(due int) {
	for now := time.Now(); len(h.sent) < due; {
		h.sent = append(h.sent, now)
	}
}

// confirm records the next receipt that is due. The round has had none during gap.
func (h *holdUps) confirm(now time.Time, gap, target time.Duration) {
	h.quickest, h.sent = min(h.quickest, now.Sub(h.sent[0])), h.sent[1:]
	if gap > target/pauseShare {
		h.paused += gap
	}
}

// endRound returns the rate that a round would have delivered without hold-ups.
func (h *holdUps) endRound(bytes int, took, roundTrip time.Duration) float64 {
	copy(h.perByte[1:], h.perByte[:])
	h.perByte[0] = float64(took-h.paused) / float64(bytes)
	busy := time.Duration(slices.Max(h.perByte[:]) * float64(bytes))
	return float64(bytes) / max(busy, h.quickest, took-maxHoldUp*roundTrip, 1).Seconds()
}
