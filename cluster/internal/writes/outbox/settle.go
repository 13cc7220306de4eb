package outbox

import (
	"context"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
)

// A follower that receives announcements (package commitnotice) applies its own batch one round trip before
// the leader's response arrives. Every replica computes the same results, so it takes them from its own state machine.

// route makes one attempt to commit a batch. If settled is true, Settle has completed the batch
// meanwhile, and the caller must not use it anymore.
func (o *Outbox) route(ctx context.Context, leader string, b *batch) (result propose.Result, settled bool, err error) {
	encoded := b.encode()
	early := o.opt.AppliesEarly != nil && o.opt.AppliesEarly(leader)
	if early {
		o.swapOffered(b, true)
	}
	result, err = o.opt.Router.Route(ctx, leader, encoded.commands)
	if err == nil { // otherwise the commands may still be in the proposer's queue
		encoded.release()
	}
	return result, early && !o.swapOffered(b, false), err
}

func (o *Outbox) swapOffered(b *batch, offered bool) (was bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	was, b.offered = b.offered, offered
	return was
}

// AnswerOf has the signature of fsm.Machine.AnswerOf.
type AnswerOf func(session, sequence uint64) (answer protocol.Answer, found bool)

// Settle completes the batches that this node has applied, without waiting for the leader's response.
// Call it after the state has been published, so that callers can read their own writes. It does not block.
func (o *Outbox) Settle(answerOf AnswerOf) {
	for {
		b, answers := o.takeApplied(answerOf)
		if b == nil {
			return
		}
		o.retire(b)
		b.times.committed = time.Now()
		o.answer(b, answers)
	}
}

// takeApplied takes over an offered batch whose writes all have results, if there is one.
func (o *Outbox) takeApplied(answerOf AnswerOf) (*batch, []protocol.Answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, b := range o.mu.session.pending {
		if !b.offered {
			continue
		}
		answers := b.storedAnswers(answerOf)
		if answers != nil {
			b.offered = false
			return b, answers
		}
	}
	return nil, nil
}

// storedAnswers returns the results of all writes, or nil. It also returns nil if a write was canceled, because
// only the leader knows whether that stands for a rejection; see memory.Limiter.
func (b *batch) storedAnswers(answerOf AnswerOf) (answers []protocol.Answer) {
	for i, w := range b.writes {
		answer, found := answerOf(b.session, w.id.Sequence)
		if !found || answer.Code == protocol.CodeGivenUp {
			return nil
		}
		answers = append(slices.Grow(answers, len(b.writes)-i), answer)
	}
	return answers
}
