package failover_test

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/membership/failover"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/transport"
)

// fakeRaft has a log that ends at index 10 of term 2.
type fakeRaft struct {
	campaigned atomic.Bool
	// silentAt is when the heartbeat timeout expires.
	silentAt time.Time
	unfit    bool
}

func (*fakeRaft) CurrentTerm() uint64          { return 2 }
func (r *fakeRaft) UntilSilent() time.Duration { return time.Until(r.silentAt) }
func (r *fakeRaft) CanCampaign() bool          { return !r.unfit }

func (*fakeRaft) LastEntry(context.Context) (index, term uint64, err error) { return 10, 2, nil }
func (r *fakeRaft) Campaign(context.Context)                                { r.campaigned.Store(true) }

func newDetector(t *testing.T, r *fakeRaft, disk error) (*failover.Detector, *peertest.Node) {
	n := peertest.New(t, "c", "a", "b", "c", "d", "e")
	return &failover.Detector{Env: n.Env, Raft: r, CheckDisk: func() error { return disk }}, n
}

func TestCampaignNeedsADeadLeaderAQuorumAndNoObjection(t *testing.T) {
	dead, objects := syscall.ECONNREFUSED, &transport.RemoteError{Text: "no"}
	for _, c := range []struct {
		name string
		poll error
		// responses holds those of the voters that do not agree.
		responses map[string]error
		want      bool
	}{
		{"all agree", dead, map[string]error{"a": dead}, true},
		{"a quorum agrees", dead, map[string]error{"a": dead, "b": dead}, true},
		{"no quorum", dead, map[string]error{"a": dead, "b": dead, "d": dead}, false},
		{"one objects", dead, map[string]error{"a": dead, "b": objects}, false},
		{"only the connection is lost", transport.ErrConnLost, nil, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &fakeRaft{silentAt: time.Now().Add(time.Second)}
			detector, n := newDetector(t, r, nil)
			n.Script[peer.KindLivenessPoll] = func(context.Context, string, []byte) ([]byte, error) { return nil, c.poll }
			n.Script[peer.KindFailover] = func(_ context.Context, id string, _ []byte) ([]byte, error) { return nil, c.responses[id] }
			n.Tasks.Go(detector.Run)
			if n.Elect("a"); r.campaigned.Load() != c.want {
				t.Errorf("%s: campaigned = %v", c.name, !c.want)
			}
		})
	}
}

func TestVoterAgreesToTheNewestLogAndThenTheLowestID(t *testing.T) {
	dead := syscall.ECONNREFUSED
	for _, c := range []struct {
		name, leader, from string
		index, term        uint64
		probe, disk        error
		agrees             bool
	}{
		{"longer log", "a", "d", 11, 2, dead, nil, true},
		{"shorter log", "a", "b", 9, 2, dead, nil, false},
		{"shorter log of a newer term", "a", "d", 9, 3, dead, nil, true},
		{"longer log of an older term", "a", "b", 11, 1, dead, nil, false},
		{"tie with a lower ID", "a", "b", 10, 2, dead, nil, true},
		{"tie with itself", "a", "c", 10, 2, dead, nil, true},
		{"tie with a higher ID", "a", "d", 10, 2, dead, nil, false},
		{"this voter's disk is full", "a", "d", 10, 2, dead, errors.New("full"), true},
		{"not a voter", "a", "x", 11, 2, dead, nil, false},
		{"leader responds", "a", "b", 11, 2, nil, nil, false},
		{"leader times out", "a", "b", 11, 2, context.DeadlineExceeded, nil, false},
		{"election in progress", "", "b", 11, 2, dead, nil, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			detector, n := newDetector(t, new(fakeRaft), c.disk)
			n.Script[peer.KindTerm] = func(context.Context, string, []byte) ([]byte, error) { return nil, c.probe }
			n.Elect(c.leader)
			if _, err := detector.ServeFailover(t.Context(), c.from, peer.EncodeNumbers(c.index, c.term)); (err == nil) != c.agrees {
				t.Errorf("%s: ServeFailover = %v", c.name, err)
			}
		})
	}
}
