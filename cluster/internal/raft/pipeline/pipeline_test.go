package pipeline

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

const (
	term    = 2
	timeout = 10 * time.Second
)

// link is a pipeline whose leader and follower are scripted by the test.
type link struct {
	*raft.InmemStore
	t              *testing.T
	sender         *Sender
	remote         net.Conn
	ended, durable atomic.Uint64
	// next is Raft's next index for the follower.
	next uint64
	// requests gets what the follower delivers to Raft, which then waits for responses.
	requests  chan string
	responses chan raft.AppendEntriesResponse
}

func (l *link) TermEnded(term uint64) bool              { return l.ended.Load() >= term }
func (l *link) DurableCommitIndex(commit uint64) uint64 { return min(commit, l.durable.Load()) }

// withLink runs test with a leader whose log has entry 1.
func withLink(t *testing.T, test func(l *link)) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{InmemStore: raft.NewInmemStore(), t: t, next: 2, requests: make(chan string, 99), responses: make(chan raft.AppendEntriesResponse)}
		l.durable.Store(1000)
		l.store(1, 0)
		network := memnet.New()
		listener, err := network.Host("b").Listen(t.Context(), "b:1")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		conn, err := network.Host("a").Dial(t.Context(), "b:1")
		if err == nil {
			l.remote, err = listener.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		l.sender = NewSender(conn, Options{Leader: l, Timeout: timeout, OnStored: func(uint64) {}})
		defer l.sender.Close()
		go func() {
			defer l.remote.Close()
			Serve(l.remote, "a", l.deliver)
			io.Copy(io.Discard, l.remote) // closing now could fail a write before the rejection is read
		}()
		test(l)
	})
}

func (l *link) deliver(r *raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
	l.requests <- fmt.Sprintf("%d+%d commit %d", r.PrevLogEntry, len(r.Entries), r.LeaderCommitIndex)
	select {
	case response := <-l.responses:
		return &response, nil
	case <-l.t.Context().Done():
		return nil, io.EOF
	}
}

// store appends entries to the leader's log.
func (l *link) store(entries, size int) {
	for range entries {
		last, _ := l.LastIndex()
		l.StoreLog(&raft.Log{Index: last + 1, Term: term, Data: make([]byte, size)})
	}
}

// send calls the sender as Raft does, with at most two entries.
func (l *link) send(commit uint64) error {
	request := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: l.next - 1, PrevLogTerm: term, LeaderCommitIndex: commit}
	for index := l.next; index < l.next+2; index++ {
		if entry := new(raft.Log); l.GetLog(index, entry) == nil {
			request.Entries = append(request.Entries, entry)
		}
	}
	_, err := l.sender.AppendEntries(request, nil)
	if n := len(request.Entries); n > 0 {
		l.next = request.Entries[n-1].Index + 1
	}
	return err
}

// write stores and sends one entry.
func (l *link) write(commit uint64) {
	l.t.Helper()
	l.store(1, 10)
	if err := l.send(commit); err != nil {
		l.t.Fatal(err)
	}
	synctest.Wait()
}

// accept checks the follower's next requests, and accepts them.
func (l *link) accept(want ...string) {
	l.t.Helper()
	var got []string
	for synctest.Wait(); len(l.requests) > 0; synctest.Wait() {
		got = append(got, <-l.requests)
		l.responses <- raft.AppendEntriesResponse{Term: term, Success: true}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("the follower got %q, want %q", got, want)
	}
}

// acked checks the next results that Raft gets.
func (l *link) acked(want ...string) {
	l.t.Helper()
	var got []string
	for done := false; !done; {
		synctest.Wait()
		select {
		case f := <-l.sender.Consumer():
			switch {
			case f.Response().Term > f.Request().Term:
				got = append(got, "newer term")
			case f.Response().Success:
				got = append(got, fmt.Sprint(f.Request().Entries[0].Index))
			default:
				got = append(got, "failed")
			}
		default:
			done = true
		}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("Raft got %q, want %q", got, want)
	}
}

func TestMessagesThatArriveDuringAnFsyncShareTheNext(t *testing.T) {
	withLink(t, func(l *link) {
		for range 4 {
			l.write(0)
		}
		l.acked()
		l.accept("1+1 commit 0", "2+3 commit 0")
		l.acked("2", "5")
	})
}

func TestCommitOfEarlierEntriesDoesNotWaitForTheFsync(t *testing.T) {
	withLink(t, func(l *link) {
		l.write(1)
		l.accept("1+0 commit 1", "1+1 commit 1")
		l.write(1)
		l.accept("2+1 commit 1")
	})
}

func TestCommitNotification(t *testing.T) {
	withLink(t, func(l *link) {
		notify := func(index, term uint64, want bool) {
			if got := l.sender.Notify(l.t.Context(), index, term); got != want {
				l.t.Errorf("Notify(%d, %d) = %v", index, term, got)
			}
		}
		notify(1, term, false) // the follower's position is not known yet
		l.write(0)
		l.accept("1+1 commit 0")
		notify(2, term+1, false)
		notify(2, term, true)
		notify(2, term, true)
		l.accept("2+0 commit 2")
		notify(3, term, true) // another follower was faster
		l.accept()
		l.write(0)
		l.accept("2+1 commit 3")
		l.acked("2", "3")
	})
}

func TestNotificationWaitsForTheNextEntryDuringARun(t *testing.T) {
	for gap, postponed := range map[time.Duration]bool{0: false, runGap - 1: true, runGap + 1: false} {
		withLink(t, func(l *link) {
			// commit stores an entry on the follower, and reports whether its notification is sent at once.
			commit := func() bool {
				l.write(0)
				for ; len(l.requests) > 0; synctest.Wait() {
					<-l.requests
					l.responses <- raft.AppendEntriesResponse{Term: term, Success: true}
				}
				l.sender.Notify(l.t.Context(), l.next-1, term)
				synctest.Wait()
				return len(l.requests) > 0
			}
			for i := range runLength + 3 {
				time.Sleep(gap)
				if sent := commit(); sent == (postponed && i >= runLength) {
					l.t.Errorf("gap %v, write %d: notification sent: %v", gap, i, sent)
				}
			}
			time.Sleep(runGap)
			l.accept(fmt.Sprintf("%d+0 commit %[1]d", l.next-1))
			if !commit() {
				l.t.Errorf("gap %v: the run has not ended", gap)
			}
		})
	}
}

func TestNotifyNowDoesNotWaitDuringARun(t *testing.T) {
	withLink(t, func(l *link) {
		for i := range runLength + 3 {
			time.Sleep(runGap / 2)
			for l.write(0); len(l.requests) > 0; synctest.Wait() {
				<-l.requests
				l.responses <- raft.AppendEntriesResponse{Term: term, Success: true}
			}
			l.sender.NotifyNow(l.t.Context(), l.next-1, term)
			synctest.Wait()
			if len(l.requests) == 0 {
				l.t.Errorf("write %d: the notification was not sent", i)
			}
		}
		l.accept(fmt.Sprintf("%d+0 commit %[1]d", l.next-1))
	})
}

func TestCommitIndexIsLimitedToTheLeadersDisk(t *testing.T) {
	withLink(t, func(l *link) {
		l.durable.Store(0)
		l.write(2)
		l.accept("1+1 commit 0")
	})
}

func TestNothingIsSentInATermThatHasEnded(t *testing.T) {
	withLink(t, func(l *link) {
		l.ended.Store(term)
		l.store(1, 10)
		if err := l.send(0); !errors.Is(err, raft.ErrLeadershipLost) {
			l.t.Errorf("error %v", err)
		}
		l.accept()
	})
}

func TestNotificationDoesNotCarryTheCommitIndexOfALaterLeader(t *testing.T) {
	withLink(t, func(l *link) {
		l.write(0)
		l.write(0)
		l.accept("1+1 commit 0", "2+1 commit 0")
		// The next leader has replaced entry 3 and committed its own.
		l.ended.Store(term)
		l.store(1, 10)
		if err := l.send(3); !errors.Is(err, raft.ErrLeadershipLost) {
			l.t.Errorf("error %v", err)
		}
		l.sender.Notify(l.t.Context(), 2, term)
		l.accept("3+0 commit 2")
	})
}

func TestBacklogIsSentWithoutFurtherWrites(t *testing.T) {
	withLink(t, func(l *link) {
		l.store(10, MessageBytes/4)
		sent := make(chan error, 1)
		go func() { sent <- l.send(0) }()
		go func() {
			for range 3 {
				<-l.sender.Consumer()
			}
		}()
		if synctest.Wait(); len(sent) > 0 {
			l.t.Error("more than the window was sent")
		}
		l.accept("1+4 commit 0", "5+4 commit 0", "9+2 commit 0")
		if err := <-sent; err != nil || l.next != 12 {
			l.t.Errorf("the next index is %d, error %v", l.next, err)
		}
	})
}

// TestFailureEndsABlockedSend covers hashicorp/raft#612: nothing reads the results meanwhile.
func TestFailureEndsABlockedSend(t *testing.T) {
	for name, test := range map[string]struct {
		fail func(l *link)
		want string
	}{
		"rejection":       {func(l *link) { l.responses <- raft.AppendEntriesResponse{Term: term} }, "failed"},
		"newer term":      {func(l *link) { l.responses <- raft.AppendEntriesResponse{Term: term + 1} }, "newer term"},
		"lost connection": {func(l *link) { l.remote.Close() }, "failed"},
		"silence":         {func(l *link) { time.Sleep(timeout) }, "failed"},
		"unsent entry":    {func(l *link) { l.remote.Write(ack{true, term, 99, 1}.frame(nil)) }, "failed"},
		"unsent bytes":    {func(l *link) { l.remote.Write(ack{true, term, 2, 1 << 40}.frame(nil)) }, "failed"},
	} {
		t.Run(name, func(t *testing.T) {
			withLink(t, func(l *link) {
				l.store(10, MessageBytes)
				sent := make(chan error, 1)
				go func() { sent <- l.send(0) }()
				synctest.Wait()
				test.fail(l)
				if synctest.Wait(); len(sent) == 0 || <-sent == nil {
					l.t.Error("the send has not failed")
				}
				l.acked(test.want)
			})
		})
	}
}

// Raft's reader of the results exits only after a rejection if the sending goroutine has exited.
func TestClosedPipelineEndsWithARejection(t *testing.T) {
	for unread := range 4 {
		withLink(t, func(l *link) {
			for i := range unread {
				l.write(0)
				l.accept(fmt.Sprintf("%d+1 commit 0", i+1))
			}
			l.sender.Close()
			l.acked("failed")
		})
	}
}

func TestIdlePipelineStaysOpen(t *testing.T) {
	withLink(t, func(l *link) {
		for _, index := range []string{"2", "3"} {
			l.write(0)
			<-l.requests
			l.responses <- raft.AppendEntriesResponse{Term: term, Success: true}
			time.Sleep(2 * timeout)
			l.acked(index)
		}
	})
}

func TestMessagesThatDoNotFollowEachOtherAreNotMerged(t *testing.T) {
	for name, next := range map[string]message{
		"gap":              {term: 3, previous: position{10, 3}},
		"other entry":      {term: 3, previous: position{9, 2}},
		"other leadership": {term: 4, previous: position{9, 3}},
	} {
		err := Serve(bytes.NewBuffer(append(sample.frame(nil), next.frame(nil)...)), "a", func(*raft.AppendEntriesRequest) (*raft.AppendEntriesResponse, error) {
			return nil, errors.New("delivered")
		})
		if !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
