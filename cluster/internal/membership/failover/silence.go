package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
)

// A leader whose machine has vanished refuses no connection. Raft checks for silence at random intervals, and elects
// only after a quorum has noticed it, which takes two heartbeat timeouts on average. So a voter whose heartbeat timeout
// has expired asks the other voters at once whether theirs has expired too, and they choose one candidate as they do
// for a dead process.
//
// If the members have the same timeouts, this deposes no leader that Raft would keep: a leader steps down when it has had
// no response from a quorum for its lease, which is at most its heartbeat timeout. Only an overloaded leader has a longer
// one, and voters that are not overloaded should replace it. After an objection, Raft's own timers
// still apply.
//
// They also apply for a while after a silent leader has responded to a probe. Silence then probably means load or
// packet loss, from which a successor would suffer too, so faster elections would only be more frequent.

// stallTimeouts is for how many heartbeat timeouts after such a response this node leaves elections to Raft.
const stallTimeouts = 30

// retryShare divides the heartbeat timeout into the pause between two requests. The voters' timeouts
// expire up to a fifth of their length apart, because each voter gets its heartbeats at other times.
const retryShare = 40

// watchSilence calls replaceIfUnreachable whenever half of the heartbeat timeout has passed without contact.
// It returns when ctx is done.
func (d *Detector) watchSilence(ctx context.Context, leader string) {
	half := d.HeartbeatTimeout / 2
	for ctxutil.Sleep(ctx, d.Raft.UntilSilent()-half) {
		if d.Raft.UntilSilent() <= half {
			d.replaceIfUnreachable(ctx, leader, half)
		}
	}
}

// replaceIfUnreachable probes leader and waits for grace. It then asks the voters until they agree, the probe is answered
// or the silence ends. Raft drops a silent leader within three heartbeat timeouts, which ends ctx and the requests.
func (d *Detector) replaceIfUnreachable(ctx context.Context, leader string, grace time.Duration) {
	stalling := time.Since(d.lastStall) < stallTimeouts*d.HeartbeatTimeout
	var probing sync.WaitGroup
	defer probing.Wait()
	unanswered, cancel := context.WithCancel(ctx)
	defer cancel()
	probing.Go(func() {
		if peer.Reachable(unanswered, d.Peers, leader) {
			d.lastStall = time.Now()
			cancel()
		}
	})
	ctxutil.Sleep(ctx, grace) // also after a response, which paces the probes
	for unanswered.Err() == nil && d.Raft.UntilSilent() <= 0 {
		if !stalling && d.requestReplacement(unanswered, leader) {
			d.Log.Warn("a quorum has had no contact with the leader for the heartbeat timeout; starting an election", "leader", leader)
			d.Raft.Campaign(ctx)
			return
		}
		ctxutil.Sleep(unanswered, d.HeartbeatTimeout/retryShare)
	}
}

// requestReplacement reports whether the voters agree that this node should campaign to replace a silent leader.
func (d *Detector) requestReplacement(ctx context.Context, leader string) bool {
	voters, term := d.Members.Voters(), d.Raft.CurrentTerm()
	if !slices.Contains(voters, d.Self) || !d.Raft.CanCampaign() {
		return false
	}
	lastIndex, lastTerm, err := d.confirmSilence(ctx, term)
	if err != nil {
		return false
	}
	followers := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return id == leader })
	if d.countAgreement(ctx, followers, peer.KindLeaderSilent, peer.EncodeNumbers(term, lastIndex, lastTerm)) <= len(voters)/2 {
		return false
	}
	_, _, err = d.confirmSilence(ctx, term) // another election may have begun meanwhile
	return err == nil
}

// confirmSilence returns this node's last entry. It fails unless this node is in term, and that term's leader is silent.
func (d *Detector) confirmSilence(ctx context.Context, term uint64) (lastIndex, lastTerm uint64, err error) {
	// The first check objects without waiting for the disk. The second sees the RPCs that Raft had queued.
	if err := d.checkSilence(term); err != nil {
		return 0, 0, err
	}
	lastIndex, lastTerm, err = d.Raft.LastEntry(ctx)
	return lastIndex, lastTerm, cmp.Or(err, ctx.Err(), d.checkSilence(term))
}

func (d *Detector) checkSilence(term uint64) error {
	if d.Raft.UntilSilent() > 0 || d.Raft.CurrentTerm() != term {
		return errors.New("this member cannot confirm that the leader of that term is silent")
	}
	return nil
}

// ServeLeaderSilent returns nil if this node agrees that the sender should replace a silent leader. Among
// the voters that have the newest log and can campaign, the lowest ID wins.
func (d *Detector) ServeLeaderSilent(ctx context.Context, from string, body []byte) ([]byte, error) {
	var term, senderIndex, senderTerm uint64
	if err := peer.DecodeNumbers(body, &term, &senderIndex, &senderTerm); err != nil {
		return nil, err
	}
	lastIndex, lastTerm, err := d.confirmSilence(ctx, term)
	if err != nil {
		return nil, err
	}
	order := cmp.Or(cmp.Compare(lastTerm, senderTerm), cmp.Compare(lastIndex, senderIndex))
	outranks := order > 0 || order == 0 && d.Self < from && d.Raft.CanCampaign()
	if outranks || !slices.Contains(d.Members.Voters(), from) {
		return nil, fmt.Errorf("member %q is not a voter, or this member is a better candidate", from)
	}
	return nil, nil
}
