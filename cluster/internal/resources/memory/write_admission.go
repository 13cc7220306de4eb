package memory

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// Limiter is the leader's admission control for the memory limit (monitor.go).
// It admits a command if the applied state, the commands in flight and the command
// itself fit. Replicas apply whatever is committed, so they need not agree on the limit.
// Coordination gets more room (Usage.Room). While the disks are full, the Limiter also
// rejects every command that neither coordinates nor removes.
type Limiter struct {
	usage   func() Usage
	applied *applied.Publisher
	leaders *leadership.Tracker
	propose propose.Func
	// RestoreLimit, if not nil, raises the limit of staged backup parts. See Monitor.RestoreLimit.
	RestoreLimit func() int64
	// DiskFull, if not nil, reports that too few voters have disk space.
	DiskFull func() bool
	// CatchUp, if not nil, waits until this leader has applied the writes that have returned on followers.
	CatchUp func(context.Context) error
	// turn has capacity 1. Its holder is the only one that admits commands.
	turn chan struct{}
	// room belongs to the holder of turn.
	room room

	mu sync.Mutex
	// inFlight is the most that the admitted commands without a result can add.
	inFlight reservation
	// released fires when inFlight decreases.
	released lifecycle.Signal
}

// NewLimiter returns a limiter that passes the commands which fit in usage to next.
func NewLimiter(usage func() Usage, applied *applied.Publisher, leaders *leadership.Tracker, next propose.Func) *Limiter {
	return &Limiter{usage: usage, applied: applied, leaders: leaders, propose: next, turn: make(chan struct{}, 1)}
}

// admitted is the decision about the first commands of a batch.
type admitted struct {
	// count is the number of those commands. The others depend on their outcome.
	count int
	// alone reports that the only command fits by fsm.MemoryDelta.Alone. It keeps Limiter.turn until
	// it has its result.
	alone bool
	// reserved is the batch's contribution to Limiter.inFlight.
	reserved reservation
	// rejected lists the commands that do not fit, in order.
	rejected []rejection
}

// rejection is a command that does not fit, with its position in the batch.
type rejection struct {
	position int
	header   protocol.Header
	answer   protocol.Answer
}

// Propose proposes the commands that fit in memory, and gives the others
// the result protocol.CodeQuota. It fails as propose.Proposer.Propose does.
//
// A rejected command may be the retry of one that an earlier leader has committed, or
// an earlier attempt may still arrive. It is therefore replaced by protocol.KindResolve,
// which either returns the stored result or cancels the command for good.
func (l *Limiter) Propose(ctx context.Context, commands [][]byte) (propose.Result, error) {
	result, err := l.proposeFirst(ctx, commands)
	for err == nil && len(result.Answers) < len(commands) {
		earlier := result.Answers
		if result, err = l.proposeFirst(ctx, commands[len(earlier):]); propose.WasNotProposed(err) {
			err = fmt.Errorf("only part of the batch was proposed: %v", err) // must not count as not proposed
		}
		result.Answers = slices.Concat(earlier, result.Answers)
	}
	return result, err
}

// proposeFirst is like Propose for as many commands as can be decided together, at least one.
func (l *Limiter) proposeFirst(ctx context.Context, commands [][]byte) (propose.Result, error) {
	decision, err := l.admitGrowth(ctx, commands)
	if err != nil {
		return propose.Result{}, propose.NotProposed(err)
	}
	if decision.alone {
		defer func() { <-l.turn }()
	}
	defer l.reserve(decision.reserved.negated())
	commands = commands[:decision.count]
	if len(decision.rejected) == 0 {
		return l.propose(ctx, commands)
	}
	replaced, last := slices.Clone(commands), protocol.Header{}
	for _, r := range decision.rejected {
		replaced[r.position], last = propose.Resolve(r.header.Session, r.header.Sequence), r.header
	}
	result, err := l.propose(ctx, append(replaced, advancingFloor(last)))
	if err != nil {
		return result, err
	}
	result.Answers = slices.Clone(result.Answers[:len(commands)])
	for _, r := range decision.rejected {
		if answer := &result.Answers[r.position]; answer.Code == protocol.CodeGivenUp {
			r.answer.Revision = answer.Revision
			*answer = r.answer
		}
	}
	return result, nil
}

// advancingFloor returns a retry of a resolved command that only advances its
// session's floor, which protocol.KindResolve does not. Otherwise a run of rejected writes
// would fill the session's window and cost the node its session. The condition never
// holds, so the command cannot be mistaken for the write's success.
func advancingFloor(resolved protocol.Header) []byte {
	body, _ := protocol.EncodeBody(protocol.Transaction{Conditions: []protocol.Condition{{Kind: protocol.CondMissing}}}) // cannot fail
	return protocol.AppendCommand(nil, protocol.KindApply, resolved, body)
}

// admitGrowth decides which commands fit, and reserves memory for them. It waits if
// the decision depends on commands in flight.
func (l *Limiter) admitGrowth(ctx context.Context, commands [][]byte) (decision admitted, _ error) {
	var bound reservation
	for _, command := range commands {
		bound = bound.plus(growthBound(command))
	}
	if bound.wide == 0 {
		return admitted{count: len(commands)}, nil
	}
	// A new leader has yet to apply the tail of its log, or after a restart possibly all of it.
	usage := l.usage()
	if l.applied.IsBehind() || bound.wide > usage.Headroom() {
		if err := l.leaders.AwaitEstablished(ctx); err != nil {
			return admitted{}, err
		}
	}
	// The sender may have just made room with a write that this leader has not applied yet.
	if l.CatchUp != nil && usage.State+bound.wide > usage.Limit {
		err := l.CatchUp(ctx)
		if err != nil {
			return admitted{}, err
		}
	}
	select {
	case l.turn <- struct{}{}:
		defer func() {
			if !decision.alone {
				<-l.turn
			}
		}()
	case <-ctx.Done():
		return admitted{}, context.Cause(ctx)
	}
	inFlight, released := l.load()
	diskFull := l.DiskFull != nil && l.DiskFull()
	if u := l.usage(); u.State+inFlight.plus(bound).bytes(u) <= u.Limit/2 && !diskFull {
		l.reserve(bound) // far from the limit, there is no need to decode
		return admitted{count: len(commands), reserved: bound}, nil
	}
	for ; ; inFlight, released = l.load() {
		// The state must not be older than the usage, or an item could be credited after its removal was.
		u, state := l.usage(), l.applied.State()
		if decision = l.decideGrowth(commands, u, state, inFlight, diskFull); decision.count > 0 {
			l.reserve(decision.reserved)
			return decision, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return admitted{}, context.Cause(ctx)
		}
	}
}

// growthBound returns an upper bound of a command's fsm.MemoryDelta without decoding it.
func growthBound(command []byte) reservation {
	growth := protocol.CommandGrowth(command)
	bound := int64(growth.Values) + int64(growth.Lifetimes) + int64(growth.Unpacking)
	if growth.Shifts {
		bound++ // the command must not overtake one that was admitted alone
	}
	return reservationOf(bound, int64(growth.Unpacking))
}

// memoryDemand is the memory that one command needs.
type memoryDemand struct {
	fsm.MemoryDelta
	header protocol.Header
	// part is the backup part that the command stages, or nil.
	part *protocol.Part
	// coordination is nil unless the command coordinates.
	coordination *fsm.Coordination
	// produces reports that the command stores something, and does not remove more than that.
	produces bool
}

// demandOf returns the demand of a command. A malformed command has none, because the state machine
// rejects it, and neither has one whose key has been used.
func demandOf(encoded []byte, state fsm.State) memoryDemand {
	if growthBound(encoded).wide == 0 {
		return memoryDemand{}
	}
	switch command, err := protocol.DecodeCommand(encoded); {
	case err != nil, command.Key != nil && (state.HasKey(*command.Key) || state.KeyWasDisplaced(*command.Key)):
		return memoryDemand{}
	case command.Kind == protocol.KindStage:
		part, size := command.Part, int64(len(command.Part.Bytes))
		return memoryDemand{Gross: size, Net: size, Alone: size, header: command.Header, part: &part, produces: true}
	case command.Kind == protocol.KindApplyStaged, command.Kind == protocol.KindRevert:
		size := int64(protocol.CommandGrowth(encoded).Values)
		return memoryDemand{Gross: size, Net: size, Alone: size, header: command.Header, produces: true}
	default:
		d := memoryDemand{MemoryDelta: state.MemoryDelta(command.Transaction), header: command.Header}
		d.produces = d.Gross-d.Unpacking >= d.Freed && (d.Net > 0 || protocol.CommandGrowth(encoded).Values > 0)
		if coordination, ok := state.Coordination(command.Transaction); ok {
			d.coordination = &coordination
		}
		return d
	}
}

// decideGrowth admits the commands that fit and rejects those that cannot, in order. It stops at a
// command that fits only once nothing else is in flight. Staged parts have a limit of
// their own, so that a full cluster can be restored, and an abandoned restore blocks
// no writes.
func (l *Limiter) decideGrowth(commands [][]byte, u Usage, state fsm.State, inFlight reservation, diskFull bool) (decision admitted) {
	l.room.follow(state, u)
	for i, encoded := range commands {
		d := demandOf(encoded, state)
		used, limit := u.State, u.Limit
		if d.part != nil {
			limit += u.Headroom()
			if used = int64(state.Staged()); d.part.Number == 0 {
				used = 0 // the first part discards any staged parts
			}
			if l.RestoreLimit != nil {
				limit = max(limit, l.RestoreLimit())
			}
		}
		pending := inFlight.plus(decision.reserved).bytes(u)
		coordinates := d.coordination != nil && d.coordination.Memory < u.Room()/2
		fits := func(needs int64) bool {
			return needs <= 0 || used+pending+needs <= limit || coordinates && l.room.take(*d.coordination, state, u, pending, needs)
		}
		switch {
		case diskFull && d.produces && !coordinates:
			decision.rejected = append(decision.rejected, rejection{i, d.header, fsm.DiskFull()})
		case coordinates && d.coordination.Quarters == 1 && !fits(1): // what it frees must not pay for what it adds
			if pending > 0 && used < limit {
				return decision // the pending commands reserve far more than most of them add
			}
			decision.rejected = append(decision.rejected, rejection{i, d.header, u.Full(used + pending + 1).Rejection()})
		case fits(d.Net):
			decision.reserved = decision.reserved.plus(reservationOf(max(d.Gross, 1), d.Unpacking)) // even a command that adds nothing is in flight
		case coordinates && pending > 0:
			return decision // the pending commands may leave room
		case d.Alone > 0 && used+d.Alone > limit && !(coordinates && fits(d.Alone)):
			decision.rejected = append(decision.rejected, rejection{i, d.header, u.Full(used + d.Alone).Rejection()})
		case i > 0 || pending > 0:
			return decision
		default:
			return admitted{count: 1, alone: true, reserved: reservationOf(d.Gross, d.Unpacking)}
		}
		decision.count++
	}
	return decision
}

// load returns the bytes in flight, and a channel that is closed when they decrease.
func (l *Limiter) load() (inFlight reservation, released <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inFlight, l.released.Wait()
}

// reserve adds r, which may be negated, to the bytes in flight.
func (l *Limiter) reserve(r reservation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inFlight = l.inFlight.plus(r); r.wide < 0 {
		l.released.Fire()
	}
}
