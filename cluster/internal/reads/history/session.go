package history

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
)

// Session is one request or watch that reads the history, and the job that pays for it. It is not
// safe for concurrent use.
type Session struct {
	*Reader
	job  *account.Job
	done func()
	// Live marks a watch that has caught up once. Up to liveBytes it never waits for memory.
	Live bool
	// reserved is the sum of the session's reservations. queued reports that a part of it was
	// reserved in turn, so that the job may be the overdrawn one.
	reserved int64
	queued   bool
	// stall is the time for which one call of the consumer may hold up other jobs, and consuming is
	// the time that all calls have taken since the session last gave way.
	stall, consuming time.Duration
}

const (
	// liveBytes is enough to replay a full batch of small writes.
	liveBytes = 1 << 20
	// goStall is Session.stall for a consumer in Go, which may even be waiting for another job.
	// requestStall is that of a session within a request, whose server normally sheds it much sooner.
	goStall, requestStall = time.Second, 30 * time.Second
	// stallsPerTurn limits all calls of a slow consumer together.
	stallsPerTurn = 10
)

// Begin starts a session with the job of ctx, or with a new one. Use the returned context for all
// its work, and call End.
func (r *Reader) Begin(ctx context.Context) (context.Context, *Session) {
	s := &Session{Reader: r, stall: goStall}
	if account.JobOf(ctx) != nil {
		s.stall = requestStall
	}
	ctx, s.job, s.done = r.Account.Join(ctx)
	return ctx, s
}

// End ends the job if Begin has started it. Otherwise that job retains what was not released.
func (s *Session) End() { s.done() }

// await calls a consumer. Nothing can interrupt one, or free what it was given. If it is slow, the
// session therefore stays charged, but lets the next job exceed the capacity.
func (s *Session) await(consume func()) {
	if s.queued = s.queued && s.reserved > 0; !s.queued {
		consume()
		return
	}
	began, limit := time.Now(), min(s.stall, stallsPerTurn*s.stall-s.consuming)
	timer := time.AfterFunc(limit, s.job.Forfeit)
	consume()
	if s.consuming += time.Since(began); !timer.Stop() {
		s.consuming = 0
	}
}

// Reservation is the memory of one thing that a session holds. It grows and shrinks in steps, so
// that most changes do not reach the account.
type Reservation struct {
	session *Session
	bytes   int64
}

const (
	// freeBytes is the size up to which a reservation is not worth the account's lock.
	freeBytes = 16 << 10
	// maxSlack is the most that a reservation grows beyond what was asked for.
	maxSlack = 256 << 10
)

// NewReservation returns a reservation of nothing.
func (s *Session) NewReservation() Reservation { return Reservation{session: s} }

// covers reports whether Grow would do nothing.
func (r *Reservation) covers(total int64) bool { return total <= max(r.bytes, freeBytes) }

// Grow makes sure that total bytes are reserved. It blocks and fails as [account.Job.Reserve] does.
func (r *Reservation) Grow(ctx context.Context, total int64) error {
	if r.covers(total) {
		return nil
	}
	s, more := r.session, total+min(total/2, maxSlack)-r.bytes
	if s.Live && s.reserved+more <= liveBytes {
		s.job.Charge(account.History, more)
	} else {
		if err := s.job.Reserve(ctx, account.History, more); err != nil {
			return err
		}
		s.queued = true
	}
	r.bytes, s.reserved = r.bytes+more, s.reserved+more
	return nil
}

// Shrink releases what is reserved beyond about total bytes.
func (r *Reservation) Shrink(total int64) {
	if total <= freeBytes {
		total = 0
	}
	if less := r.bytes - total; less > min(total, 2*maxSlack) {
		r.session.job.Release(account.History, less)
		r.bytes, r.session.reserved = total, r.session.reserved-less
	}
}
