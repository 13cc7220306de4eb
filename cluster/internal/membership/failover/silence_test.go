package failover_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/transport"
)

func TestCampaignNeedsASilentLeaderAQuorumAndNoObjection(t *testing.T) {
	lost := transport.ErrConnLost
	for _, c := range []struct {
		name string
		// responses holds those of the voters that do not agree. "a" is the leader, which responds only if it is listed.
		responses   map[string]error
		unfit, want bool
	}{
		{"all agree", nil, false, true},
		{"a quorum agrees", map[string]error{"b": lost}, false, true},
		{"no quorum", map[string]error{"b": lost, "d": lost}, false, false},
		{"one objects", map[string]error{"b": &transport.RemoteError{Text: "no"}}, false, false},
		{"one is starting", map[string]error{"b": transport.ErrNoHandler}, false, true},
		{"the leader responds to a probe", map[string]error{"a": nil}, false, false},
		{"this voter cannot campaign", nil, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &fakeRaft{silentAt: time.Now().Add(time.Second), unfit: c.unfit}
			detector, n := newDetector(t, r, nil)
			n.Script[peer.KindLivenessPoll] = detector.ServeLivenessPoll
			n.Script[peer.KindLeaderSilent] = func(_ context.Context, id string, _ []byte) ([]byte, error) { return nil, c.responses[id] }
			n.Script[peer.KindTerm] = func(ctx context.Context, id string, _ []byte) ([]byte, error) {
				if _, responds := c.responses[id]; !responds {
					<-ctx.Done()
				}
				return nil, ctx.Err()
			}
			n.Tasks.Go(detector.Run)
			n.Elect("a")
			time.Sleep(r.UntilSilent() - time.Millisecond)
			if r.campaigned.Load() {
				t.Errorf("%s: campaigned before the heartbeat timeout", c.name)
			}
			time.Sleep(2 * time.Millisecond)
			if r.campaigned.Load() != c.want {
				t.Errorf("%s: campaigned = %v", c.name, !c.want)
			}
		})
	}
}

func TestVoterAgreesOnlyIfItsLeaderIsSilentToo(t *testing.T) {
	for _, c := range []struct {
		name, from    string
		term, index   uint64
		untilSilent   time.Duration
		unfit, agrees bool
	}{
		{"longer log", "d", 2, 11, 0, false, true},
		{"shorter log", "b", 2, 9, 0, false, false},
		{"shorter log, and this voter cannot campaign", "b", 2, 9, 0, true, false},
		{"tie with a lower ID", "b", 2, 10, 0, false, true},
		{"tie with itself", "c", 2, 10, 0, false, true},
		{"tie with a higher ID", "d", 2, 10, 0, false, false},
		{"tie, and this voter cannot campaign", "d", 2, 10, 0, true, true},
		{"not a voter", "x", 2, 11, 0, false, false},
		{"recent contact", "b", 2, 11, time.Millisecond, false, false},
		{"another term", "b", 3, 11, 0, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			detector, _ := newDetector(t, &fakeRaft{silentAt: time.Now().Add(c.untilSilent), unfit: c.unfit}, nil)
			if _, err := detector.ServeLeaderSilent(t.Context(), c.from, peer.EncodeNumbers(c.term, c.index, 2)); (err == nil) != c.agrees {
				t.Errorf("%s: ServeLeaderSilent = %v", c.name, err)
			}
		})
	}
}

func TestSilenceSoonAfterAStallIsLeftToRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := time.Now()
		r := &fakeRaft{silentAt: stall}
		detector, n := newDetector(t, r, nil)
		n.Script[peer.KindLivenessPoll] = detector.ServeLivenessPoll
		n.Script[peer.KindLeaderSilent] = func(context.Context, string, []byte) ([]byte, error) { return nil, nil }
		n.Script[peer.KindTerm] = func(ctx context.Context, _ string, _ []byte) ([]byte, error) {
			if time.Now().After(stall) {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		}
		n.Tasks.Go(detector.Run)
		for _, c := range []struct {
			leader string
			after  time.Duration
			want   bool
		}{{"a", 0, false}, {"b", 29 * time.Second, false}, {"a", 31 * time.Second, true}} {
			time.Sleep(time.Until(stall.Add(c.after)))
			n.Elect(c.leader)
			time.Sleep(time.Second)
			if r.campaigned.Load() != c.want {
				t.Errorf("%v after a stall: campaigned = %v", c.after, !c.want)
			}
		}
	})
}
