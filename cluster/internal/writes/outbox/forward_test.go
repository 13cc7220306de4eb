package outbox

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// TestTickOfAnotherMemberIsNotProposed checks that only the leader advances the replicated clock.
func TestTickOfAnotherMemberIsNotProposed(t *testing.T) {
	proposed := false
	r := &Forwarder{Applied: applied.NewPublisher(fsm.New(nil).State(), 0), Propose: func(context.Context, [][]byte) (propose.Result, error) {
		proposed = true
		return propose.Result{}, nil
	}}
	body := protocol.AppendList(nil, [][]byte{protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil), protocol.EncodeTick(1000)})
	answer, err := r.Serve(t.Context(), "b", body)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decodeForwarded(answer); !propose.WasNotProposed(err) || proposed {
		t.Errorf("error %v, not proposed %v, proposed %v", err, propose.WasNotProposed(err), proposed)
	}
}

func TestForwardedResponseRoundTrip(t *testing.T) {
	result := propose.Result{Index: 300, Term: 7, Answers: []protocol.Answer{{Revision: 9}, {Code: protocol.CodeExists, Revision: 9, At: 1}}}
	got, err := decodeForwarded(encodeForwarded(result, nil))
	if err != nil || got.Index != 300 || got.Term != 7 || len(got.Answers) != 2 || got.Answers[1].Code != protocol.CodeExists {
		t.Errorf("got %+v, %v", got, err)
	}
	for name, test := range map[string]struct {
		body        []byte
		notProposed bool
	}{
		"a refusal":                 {encodeForwarded(propose.Result{}, propose.NotProposed(errors.New("not leader"))), true},
		"a loss":                    {encodeForwarded(propose.Result{}, errors.New("leadership lost")), false},
		"nothing":                   {nil, false},
		"an unknown status":         {[]byte{9, 1, 1}, false},
		"an answer cut short":       {encodeForwarded(result, nil)[:5], false},
		"bytes after the answers":   {append(encodeForwarded(result, nil), 0), false},
		"a number that never ends":  {append([]byte{forwardOK}, bytes.Repeat([]byte{0xff}, 20)...), false},
		"a number in a longer form": {[]byte{forwardOK, 0x81, 0x00, 0x01, 0x00}, false},
	} {
		if _, err := decodeForwarded(test.body); err == nil || propose.WasNotProposed(err) != test.notProposed {
			t.Errorf("%s: %v, not proposed %v", name, err, propose.WasNotProposed(err))
		}
	}
}

func FuzzDecodeForwarded(f *testing.F) {
	f.Add(encodeForwarded(propose.Result{Index: 1, Term: 1, Answers: []protocol.Answer{{Revision: 1}}}, nil))
	f.Add(encodeForwarded(propose.Result{}, errors.New("lost")))
	f.Fuzz(func(t *testing.T, data []byte) {
		result, err := decodeForwarded(data)
		if err == nil && !bytes.Equal(encodeForwarded(result, nil), data) {
			t.Errorf("%x is read as %+v", data, result)
		}
	})
}

func TestResponseEncoding(t *testing.T) {
	result := propose.Result{Index: 300, Term: 7, Answers: []protocol.Answer{{Revision: 9}}}
	for name, test := range map[string]struct{ got, want []byte }{
		"forwarded": {encodeForwarded(result, nil), []byte{0, 0xac, 0x02, 7, 1, 0, 0, 9, 0, 0, 0}},
		"rejected":  {encodeForwarded(propose.Result{}, propose.NotProposed(errors.New("no"))), []byte{1, 'n', 'o'}},
		"unknown":   {encodeForwarded(propose.Result{}, errors.New("no")), []byte{2, 'n', 'o'}},
	} {
		if !bytes.Equal(test.got, test.want) {
			t.Errorf("%s: % x, want % x", name, test.got, test.want)
		}
	}
}
