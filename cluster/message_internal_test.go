package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
	"example.com/gstate/transport/memnet"
)

func TestForwardedAnswersAreReadAsTheyWereWritten(t *testing.T) {
	result := proposed{index: 300, term: 7, answers: []fsm.Answer{{Revision: 9}, {Code: fsm.CodeExists, Revision: 9, At: 1}}}
	got, err := decodeForwarded(encodeForwarded(result, nil))
	if err != nil || got.index != 300 || got.term != 7 || len(got.answers) != 2 || got.answers[1].Code != fsm.CodeExists {
		t.Errorf("got %+v, %v", got, err)
	}
	for name, test := range map[string]struct {
		body    []byte
		certain bool
	}{
		"a refusal":                 {encodeForwarded(proposed{}, notProposedError{errors.New("not leader")}), true},
		"a loss":                    {encodeForwarded(proposed{}, errors.New("leadership lost")), false},
		"nothing":                   {nil, false},
		"an unknown status":         {[]byte{9, 1, 1}, false},
		"an answer cut short":       {encodeForwarded(result, nil)[:5], false},
		"bytes after the answers":   {append(encodeForwarded(result, nil), 0), false},
		"a number that never ends":  {append([]byte{forwardOK}, bytes.Repeat([]byte{0xff}, 20)...), false},
		"a number in a longer form": {[]byte{forwardOK, 0x81, 0x00, 0x01, 0x00}, false},
	} {
		if _, err := decodeForwarded(test.body); err == nil || notProposed(err) != test.certain {
			t.Errorf("%s: %v, certain %v", name, err, notProposed(err))
		}
	}
}

// TestBytesOfMessages pins the wire formats of message.go, because members of two releases
// communicate during an upgrade.
func TestBytesOfMessages(t *testing.T) {
	result := proposed{index: 300, term: 7, answers: []fsm.Answer{{Revision: 9}}}
	for name, test := range map[string]struct{ got, want []byte }{
		"forwarded":  {encodeForwarded(result, nil), []byte{0, 0xac, 0x02, 7, 1, 0, 0, 9, 0, 0, 0}},
		"refused":    {encodeForwarded(proposed{}, notProposedError{errors.New("no")}), []byte{1, 'n', 'o'}},
		"unknown":    {encodeForwarded(proposed{}, errors.New("no")), []byte{2, 'n', 'o'}},
		"committed":  {encodeNumbers(300, 7), []byte{0xac, 0x02, 7}},
		"read index": {encodeNumbers(0), []byte{0}},
		"report": {(&MemberReport{Role: RoleLeader, Term: 2, Ready: true, Revision: 300, Items: 5, Writes: 4, WriteTime: 9 * time.Microsecond}).encode(),
			[]byte{3, 2, 1, 0xac, 0x02, 5, 0, 4, 9}},
		"kinds":      {[]byte{byte(kindForward), byte(kindReadIndex), byte(kindTerm), byte(kindCommitted)}, []byte{1, 2, 3, 4}},
		"membership": {[]byte{byte(kindJoin), byte(kindChange), byte(kindProgress), byte(kindMember)}, []byte{8, 9, 10, 11}},
		"succession": {[]byte{byte(kindLivenessPoll), byte(kindFailover)}, []byte{13, 14}},
		"change":     {encoded(t, memberChange{Action: actMove, Member: "a", Address: "b:1"}), []byte(`{"action":"move","member":"a","address":"b:1"}`)},
		"changed":    {encoded(t, changeResult{Leader: "a", Term: 7}), []byte(`{"leader":"a","term":7}`)},
		"refusal":    {encoded(t, changeResult{Rejection: "majority", Text: "no"}), []byte(`{"refusal":"majority","text":"no"}`)},
		"join":       {encoded(t, joinRequest{Cluster: "c", ID: "a", Address: "a:1", Token: "t"}), []byte(`{"cluster":"c","id":"a","address":"a:1","token":"t"}`)},
		"admission": {encoded(t, joinResponse{changeResult: changeResult{Leader: "a", Term: 7}, InitialMembers: []string{"a"}, Members: map[string]string{"a": "a:1"}}),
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

func TestNumbersOfMessages(t *testing.T) {
	for name, test := range map[string]struct {
		body []byte
		good bool
	}{
		"two":                      {[]byte{1, 2}, true},
		"one":                      {[]byte{1}, false},
		"three":                    {[]byte{1, 2, 3}, false},
		"none":                     {nil, false},
		"one in a longer form":     {[]byte{0x81, 0, 2}, false},
		"one that is cut short":    {[]byte{1, 0x80}, false},
		"one of more than 64 bits": {append(bytes.Repeat([]byte{0xff}, 10), 1, 2), false},
	} {
		var a, b uint64
		if err := decodeNumbers(test.body, &a, &b); (err == nil) != test.good {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzDecodeForwarded(f *testing.F) {
	f.Add(encodeForwarded(proposed{index: 1, term: 1, answers: []fsm.Answer{{Revision: 1}}}, nil))
	f.Add(encodeForwarded(proposed{}, errors.New("lost")))
	f.Fuzz(func(t *testing.T, data []byte) {
		result, err := decodeForwarded(data)
		if err == nil && !bytes.Equal(encodeForwarded(result, nil), data) {
			t.Errorf("%x is read as %+v", data, result)
		}
	})
}

// FuzzRequestOfAMember sends arbitrary requests of any kind to a leader, which must keep running.
func FuzzRequestOfAMember(f *testing.F) {
	for kind, body := range map[transport.Kind][]byte{
		kindForward: fsm.AppendList(nil, [][]byte{fsm.EncodeTick(1)}), kindReadIndex: nil, kindTerm: nil, kindCommitted: encodeNumbers(1, 1),
		kindLevel: nil, kindCheckpoint: nil, kindProgress: nil, kindMember: []byte("a:1"), kindReport: nil, kindHasLog: nil,
		kindChange: []byte(`{"action":"add","member":"b","address":"b:1","empty":true}`), kindInstance: []byte("a"),
		kindReadInTerm: encodeNumbers(2), kindFailover: encodeNumbers(1, 1), kindJoin: []byte(`{"cluster":"gstate","id":"b","address":"b:1","token":"t"}`),
	} {
		f.Add(byte(kind), body)
	}
	node, err := Open(f.Context(), inMemory(memnet.New(), Peer{"a", "a:7000"}))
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
		_, _ = node.transport.Call(ctx, "a", transport.Kind(kind), body)
		_, _ = node.serveJoin(ctx, "b", body)
		if err := node.Err(); err != nil {
			t.Errorf("the node has stopped: %v", err)
		}
	})
}

// FuzzAnswerOfAMember decodes arbitrary bytes as a health report, and as the response to a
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
		var answer joinResponse
		if json.Unmarshal(data, &answer) != nil || answer.err() != nil {
			return
		}
		n := &Node{members: new(membership), log: hclog.NewNullLogger()}
		if n.completeJoin(answer) == nil && (len(n.joinResponse.InitialMembers) == 0 || n.joinResponse.Term == 0) {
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
