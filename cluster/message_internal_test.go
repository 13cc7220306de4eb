package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/transport/memnet"
)

// TestBytesOfMessages pins the wire formats of package peer, because members of two releases
// communicate during an upgrade.
func TestBytesOfMessages(t *testing.T) {
	for name, test := range map[string]struct{ got, want []byte }{
		"committed":  {peer.EncodeNumbers(300, 7), []byte{0xac, 0x02, 7}},
		"read index": {peer.EncodeNumbers(0), []byte{0}},
		"report": {(&MemberReport{Role: RoleLeader, Term: 2, Ready: true, Revision: 300, Items: 5, Writes: 4, WriteTime: 9 * time.Microsecond}).encode(),
			[]byte{3, 2, 1, 0xac, 0x02, 5, 0, 4, 9}},
		"kinds":      {[]byte{byte(peer.KindForward), byte(peer.KindReadIndex), byte(peer.KindTerm), byte(peer.KindCommitted)}, []byte{1, 2, 3, 4}},
		"membership": {[]byte{byte(peer.KindJoin), byte(peer.KindChange), byte(peer.KindProgress), byte(peer.KindMember)}, []byte{8, 9, 10, 11}},
		"succession": {[]byte{byte(peer.KindLivenessPoll), byte(peer.KindFailover), byte(peer.KindLeaderSilent)}, []byte{13, 14, 79}},
		"change":     {encoded(t, reconfig.Change{Action: reconfig.Move, Member: "a", Address: "b:1"}), []byte(`{"action":"move","member":"a","address":"b:1"}`)},
		"changed":    {encoded(t, reconfig.Result{Leader: "a", Term: 7}), []byte(`{"leader":"a","term":7}`)},
		"refusal":    {encoded(t, reconfig.Result{Rejection: "majority", Text: "no"}), []byte(`{"refusal":"majority","text":"no"}`)},
		"join":       {encoded(t, bootstrap.JoinRequest{Cluster: "c", ID: "a", Address: "a:1", Token: "t"}), []byte(`{"cluster":"c","id":"a","address":"a:1","token":"t"}`)},
		"admission": {encoded(t, bootstrap.JoinResponse{Leader: "a", Term: 7, InitialMembers: []string{"a"}, Members: map[string]string{"a": "a:1"}}),
			[]byte(`{"leader":"a","term":7,"founders":["a"],"members":{"a":"a:1"}}`)},
	} {
		if !bytes.Equal(test.got, test.want) {
			t.Errorf("%s: % x, want % x", name, test.got, test.want)
		}
	}
}

func encoded(t *testing.T, message any) []byte {
	t.Helper()
	body, err := json.Marshal(message)
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// FuzzRequestOfAMember sends arbitrary requests of any kind to a leader, which must keep running.
func FuzzRequestOfAMember(f *testing.F) {
	for kind, body := range map[transport.Kind][]byte{
		peer.KindForward: protocol.AppendList(nil, [][]byte{protocol.EncodeTick(1)}), peer.KindReadIndex: nil, peer.KindTerm: nil, peer.KindCommitted: peer.EncodeNumbers(1, 1),
		peer.KindLevel: nil, peer.KindCheckpoint: nil, peer.KindProgress: nil, peer.KindMember: []byte("a:1"), peer.KindReport: nil, peer.KindHasLog: nil,
		peer.KindChange: []byte(`{"action":"add","member":"b","address":"b:1","empty":true}`), peer.KindInstance: []byte("a"), peer.KindLeaderSilent: peer.EncodeNumbers(2, 1, 1),
		peer.KindReadInTerm: peer.EncodeNumbers(2), peer.KindFailover: peer.EncodeNumbers(1, 1), peer.KindJoin: []byte(`{"cluster":"gstate","id":"b","address":"b:1","token":"t"}`),
	} {
		f.Add(byte(kind), body)
	}
	cfg := inMemory(memnet.New(), Peer{"a", "a:7000"})
	cfg.JoinToken = "" // so that it needs no Init
	cfg.HeartbeatTimeout, cfg.ElectionTimeout = 100*time.Millisecond, 100*time.Millisecond
	node, err := Open(f.Context(), cfg)
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { node.Close() })
	if err := node.WaitReady(f.Context()); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, kind byte, body []byte) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, _ = node.member().transport.Call(ctx, "a", transport.Kind(kind), body)
		_, _ = node.member().joins.ServeJoin(ctx, "b", body)
		if err := node.Err(); err != nil {
			t.Errorf("the node has stopped: %v", err)
		}
	})
}

// FuzzAnswerOfAMember decodes arbitrary bytes as a health report or a version, and as the response to a
// membership change or a join request.
func FuzzAnswerOfAMember(f *testing.F) {
	f.Add((&MemberReport{Role: RoleLeader, Term: 3}).encode())
	f.Add([]byte(`{"leader":"b","term":2,"index":5,"founders":["b"],"members":{"b":"b:1"}}`))
	f.Add([]byte(`{"refusal":"exists","text":"so"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var report MemberReport
		if report.decode(data) == nil && new(MemberReport).decode(report.encode()) != nil {
			t.Errorf("%x is read as %+v, which is no report", data, report)
		}
		if level, version, err := peer.DecodeVersion(data); err == nil && !bytes.Equal(peer.EncodeVersion(level, version), data) {
			t.Errorf("%x is decoded as level %d and version %q", data, level, version)
		}
		var answer bootstrap.JoinResponse
		if json.Unmarshal(data, &answer) != nil || answer.Err() != nil {
			return
		}
		if answer.Check() == nil && (len(answer.InitialMembers) == 0 || answer.Term == 0) {
			t.Errorf("%q admits to no cluster", data)
		}
	})
}

func TestReportsAreReadAsTheyWereWritten(t *testing.T) {
	for _, role := range reportRoles {
		want := MemberReport{Role: role, Term: 7, Ready: role == RoleLeader, Revision: 1 << 40, Items: 12, DiskLow: true, Writes: 3, WriteTime: time.Second}
		var got MemberReport
		if err := got.decode(want.encode()); err != nil || got != want {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
	for name, body := range map[string][]byte{"nothing": nil, "an unknown role": {4, 1, 1, 1, 1, 1, 1, 1}, "more": {1, 1, 1, 1, 1, 1, 1, 1, 1}} {
		if err := new(MemberReport).decode(body); err == nil {
			t.Errorf("%s is read as a report", name)
		}
	}
}
