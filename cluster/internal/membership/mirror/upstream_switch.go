package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/names"
	"example.com/gstate/internal/version"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// Each mirror follows the first ready member in its own order (upstream_ranking.go). A mirror regularly looks for a
// better member, because a rolling restart would otherwise leave them all on the last one. It connects
// to the new member before it leaves the old, so such a move is not visible. All delays are random,
// because hundreds of mirrors lose their member at the same moment.
const (
	rebalanceInterval = 30 * time.Second
	minRetry          = 50 * time.Millisecond
	maxRetry          = time.Second
	// attemptsPerWarning limits the log of a mirror that is cut off.
	attemptsPerWarning = 60
	// maxStalls limits the doubling in Follower.stalled.
	maxStalls = 6
)

// jitter returns a duration from d to twice that.
func jitter(d time.Duration) time.Duration { return d + rand.N(d) }

func retryDelay(attempt int) time.Duration {
	return jitter(min(minRetry<<min(attempt, 8), maxRetry)) / 2
}

// startHint lists the mistakes that look like a member that is down.
const startHint = "if the members are running, check that the address is a peer port and not an HTTP port, and that both sides use TLS with the same CA or neither does"

// Start connects to a member, and then follows the cluster until the node stops. It retries until ctx is
// done, unless the members that respond reject the mirror.
func (f *Follower) Start(ctx context.Context) error {
	for attempt := 0; ; attempt++ {
		up, err := f.seek(ctx, nil, attempt > 0) // a lagging member is better than none
		if up != nil {
			f.follow(up)
			f.Tasks.Go(f.probe)
			f.Tasks.Go(func(ctx context.Context) { f.run(ctx, up) })
			return nil
		}
		if errors.Is(err, errs.ErrJoinDenied) || errors.Is(err, tree.ErrVersion) {
			return err
		}
		if attempt == 0 {
			f.Log.Warn("found no ready member to mirror; retrying", "error", err, "hint", startHint)
		}
		if !ctxutil.Sleep(ctx, retryDelay(attempt)) {
			return fmt.Errorf("finding a ready member: %w: %w", context.Cause(ctx), err)
		}
	}
}

// run moves to another member whenever that is necessary or better, until ctx is done.
func (f *Follower) run(ctx context.Context, current *upstream) {
	onLeader := 0
	for attempt := 0; ; attempt++ {
		if f.Leaders.HasLeader() {
			// A mirror may be on the leader only because the others were busy with a burst of new mirrors.
			wait := rebalanceInterval
			if state := f.State(); state.ID == state.Leader {
				wait, onLeader = min(maxRetry<<min(onLeader, 8), wait), onLeader+1
			} else {
				onLeader = 0
			}
			f.awaitTrouble(ctx, current, wait)
			attempt = 0
		}
		if !f.Leaders.HasLeader() {
			ctxutil.Sleep(ctx, retryDelay(attempt))
		}
		if ctx.Err() != nil {
			return
		}
		// A lagging member is better than none, or than one that has no leader.
		next, err := f.seek(ctx, current, attempt > 0 && !f.Leaders.HasLeader())
		if errors.Is(err, errs.ErrWrongIdentity) {
			// Another cluster may have inherited a remembered address.
			next, err = f.seek(names.RequireFresh(ctx), current, true)
		}
		switch {
		case next != nil:
			current.leave()
			current = next
			f.follow(current)
		case errors.Is(err, errs.ErrWrongIdentity):
			f.Tasks.Fail(err)
			return
		case err != nil && attempt%attemptsPerWarning == 1:
			f.Log.Warn("found no ready member to mirror; retrying", "error", err)
		}
	}
}

// awaitTrouble returns when the feed has ended, the member has had no leader for longer than an
// election usually takes, it or the mirror is lagging, or one to two times the given wait has passed.
func (f *Follower) awaitTrouble(ctx context.Context, current *upstream, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, jitter(wait))
	defer cancel()
	defer context.AfterFunc(current.done, cancel)()
	for leaderless := jitter(f.ElectionTimeout); ctx.Err() == nil; {
		polling, cancel := context.WithTimeout(ctx, jitter(maxRetry/2))
		err := f.Leaders.AwaitLoss(polling, leaderless)
		if cancel(); errors.Is(err, errs.ErrNoLeader) || f.State().Lagging && !current.loading.Load() || f.stalled(current) {
			return
		}
	}
}

// stalled reports whether the mirror has lagged for long enough to try another member. The cause may
// be the mirror itself, and a move aborts what is in flight, so each move doubles that time.
func (f *Follower) stalled(current *upstream) bool {
	age, lagging := f.Freshness.Age()
	if !lagging && time.Since(f.stalledAt) > rebalanceInterval {
		f.stalls = 0
	}
	return lagging && !current.loading.Load() && min(age, time.Since(current.since)-current.catchUpTime()) > f.Freshness.Limit<<f.stalls
}

// seek subscribes to the best member that is ready, or only lagging if orLagging is set. It returns nil if
// there is none, or none that is better than a healthy current one. current may be nil.
func (f *Follower) seek(ctx context.Context, current *upstream, orLagging bool) (*upstream, error) {
	var outcome attempts
	state := f.State()
	if current == nil {
		state.Status = f.firstStatus(ctx, &outcome)
	}
	stalled := state.Connected && state.NotReady == "" && f.stalled(current)
	if stalled {
		f.stalls, f.stalledAt = min(f.stalls+1, maxStalls), time.Now()
		f.order.demote(state.ID)
	}
	healthy := state.Connected && state.NotReady == "" && !stalled
	var addresses []string
	for _, member := range f.order.sorted(state.Status, current != nil && current.ended()) {
		if !state.Connected || member.ID != state.ID {
			addresses = append(addresses, member.Address)
		} else if healthy {
			break
		} else {
			outcome.add(member.Address, cmp.Or(state.Problem, errLagging))
		}
	}
	if current != nil && !healthy && !slices.ContainsFunc(state.Members, func(m Member) bool { return m.Address == current.address }) {
		// The last address may be that of a load balancer, which leads to another member each time.
		addresses = append(slices.Repeat([]string{current.address}, len(state.Members)), addresses...)
	}
	if healthy {
		// The search for a better member must not delay that for a replacement.
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(current.done, cancel)()
	}
	candidates := func(yield func(string) bool) {
		for _, address := range addresses {
			if !yield(address) {
				return
			}
		}
		if healthy {
			return
		}
		// All members may have moved, or be reachable only through a load balancer.
		for _, address := range f.addresses(ctx, &outcome) {
			if !slices.Contains(addresses, address) && !yield(address) {
				return
			}
		}
	}
	var chosen *upstream
	f.greetEach(ctx, candidates, &outcome, func(up *upstream) (accepted bool) {
		if healthy && up.status.NotReady == "" && f.order.local(up.status.sender()) {
			accepted = f.switchTo(ctx, up, state.ClusterID, &outcome)
		} else {
			accepted = f.subscribe(up, state.ClusterID, orLagging, &outcome)
		}
		if accepted {
			chosen = up
		}
		return accepted
	})
	if chosen != nil && current != nil && !healthy && chosen.status.ID != state.ID {
		f.order.failed(state.sender())
	}
	if chosen != nil || healthy {
		return chosen, nil
	}
	return nil, outcome.err()
}

// greetEach greets the addresses in order, and passes each connection to accept until that returns true.
// Like the dialer of RFC 8305, it does not wait for a silent address before it also tries the next.
func (f *Follower) greetEach(ctx context.Context, addresses iter.Seq[string], outcome *attempts, accept func(*upstream) bool) {
	type greeting struct {
		address string
		up      *upstream
		err     error
	}
	ctx, cancel := context.WithCancel(ctx)
	greetings, pending := make(chan greeting), 0
	defer func() {
		for cancel(); pending > 0; pending-- {
			if g := <-greetings; g.err == nil {
				_ = g.up.wire.conn.Close()
			}
		}
	}()
	await := func(timeout <-chan time.Time) (accepted bool) {
		select {
		case g := <-greetings:
			if pending--; g.err == nil {
				return accept(g.up)
			}
			outcome.add(g.address, g.err)
		case <-timeout:
		}
		return false
	}
	for address := range addresses {
		pending++
		go func() {
			up, err := f.greet(ctx, address)
			greetings <- greeting{address, up, err}
		}()
		if await(time.After(max(f.ElectionTimeout, time.Second) / 4)) {
			return
		}
	}
	for pending > 0 && !await(nil) {
	}
}

// addresses returns the configured addresses that have not been tried, in random order.
func (f *Follower) addresses(ctx context.Context, outcome *attempts) []string {
	found, err := f.discover(ctx)
	if err != nil {
		outcome.problems = append(outcome.problems, err)
		outcome.hope = outcome.hope || errors.Is(err, errDiscovering) // the cluster may have moved
	}
	found = slices.DeleteFunc(slices.Clone(found), func(address string) bool { return slices.Contains(outcome.failed, address) })
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	return found
}

// firstStatus learns the members from any configured address. It returns the zero Status if none responds.
func (f *Follower) firstStatus(ctx context.Context, outcome *attempts) (status Status) {
	f.greetEach(ctx, slices.Values(f.addresses(ctx, outcome)), outcome, func(up *upstream) bool {
		status, _ = up.status, up.wire.conn.Close()
		return true
	})
	return status
}

// switchTo subscribes to a greeted member in the mirror's zone while the current member still works.
// A status can be seconds old, so the new member must first relay a read index, which tests its connection
// for requests and its quorum. The mirror reaches that index on the current feed, so it needs no snapshot
// even if the new member has just installed one. That member accepts only once it has all that the mirror has.
func (f *Follower) switchTo(ctx context.Context, up *upstream, clusterID string, outcome *attempts) bool {
	ctx, cancel := context.WithTimeout(ctx, f.Freshness.Tolerance)
	defer cancel()
	var index uint64
	response, err := f.Transport.Call(ctx, up.address, peer.KindReadIndex, addressed(up.status.ID, nil))
	if err == nil {
		err = peer.DecodeNumbers(response, &index)
	}
	if err == nil {
		err = f.Applied.AwaitIndex(ctx, index)
	}
	if err == nil && f.subscribe(up, clusterID, false, outcome) {
		return true
	}
	_ = up.wire.conn.Close()
	f.Transport.Disconnect(up.address)
	return false
}

// greet connects to a member and reads its status.
func (f *Follower) greet(ctx context.Context, address string) (*upstream, error) {
	timeout := f.Scheduling.Stretch(max(2*f.ElectionTimeout, time.Second))
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := f.Transport.Subscribe(ctx, address)
	if err != nil {
		return nil, err
	}
	up := &upstream{address: address, wire: newWire(conn, maxFeedBytes, 64<<10, 256)}
	up.wire.silence = timeout
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	if up.status, err = expectJSON[Status](up.wire, msgStatus); !stop() || err != nil {
		return nil, errors.Join(context.Cause(ctx), err, conn.Close())
	}
	return up, nil
}

// subscribe asks a greeted member for the entries after the mirror's state. If that fails, it closes the
// connection and records why.
func (f *Follower) subscribe(up *upstream, clusterID string, orLagging bool, outcome *attempts) bool {
	var err error
	state := f.Machine.State()
	var verdict []byte
	reload := f.Outgrown() != nil && state.Index > 0
	if up.status.NotReady != "" && !(orLagging && up.status.Lagging) {
		err = up.status.problem()
	} else if err = f.Identity.Check(up.status.Identity); err != nil {
		err = fmt.Errorf("%w; restart this mirror", err)
	} else if err = f.checkFits(up.status.Budgets, up.status.State, reload); err != nil {
		outcome.hope = true
	} else if err = up.wire.send(encodeJSON(msgSubscribe, subscription{
		ClusterID: clusterID, Index: state.Index, Term: state.Term, Revision: state.Tree.Revision(), KnownLevel: f.Known, Version: version.String(),
		Reload: reload, Zone: f.Zone, Time: state.Time, Checksum: f.checksumAt(state.Index),
	})); err == nil {
		verdict, err = up.wire.expect(msgVerdict)
	}
	if len(verdict) > 0 {
		err = fmt.Errorf("%w: the cluster was rolled back, recovered or replaced, so restart this mirror: %s", errs.ErrWrongIdentity, verdict)
	}
	if err != nil {
		_ = up.wire.conn.Close()
		outcome.add(up.address, err)
	}
	return err == nil
}

// attempts collects why the members could not be followed.
type attempts struct {
	failed   []string
	problems []error
	// rejection is the last permanent rejection. hope reports that some member responded otherwise.
	rejection error
	hope      bool
}

func (a *attempts) add(address string, err error) {
	err = fmt.Errorf("%s: %w", address, err)
	a.failed, a.problems = append(a.failed, address), append(a.problems, err)
	switch {
	case errors.Is(err, transport.ErrUnknownPeer), errors.Is(err, transport.ErrWrongCluster):
		a.rejection = fmt.Errorf("%w: %w", errs.ErrJoinDenied, err)
	case errors.Is(err, transport.ErrVersion):
		a.rejection = fmt.Errorf("%w: the member runs a release that cannot serve this mirror: %w", tree.ErrVersion, err)
	case errors.Is(err, errs.ErrWrongIdentity):
		a.rejection = err
	case errors.Is(err, transport.ErrBusy), errors.Is(err, errNotReady):
		a.hope = true
	}
}

// err returns the rejection if every member that responded has rejected the mirror. Any other
// result matches no error, because it is not permanent.
func (a *attempts) err() error {
	if a.rejection != nil && !a.hope {
		return a.rejection
	}
	texts := make([]string, len(a.problems))
	for i, problem := range a.problems {
		texts[i] = problem.Error()
	}
	return errors.New(cmp.Or(strings.Join(texts, "; "), "no address of a member is known"))
}
