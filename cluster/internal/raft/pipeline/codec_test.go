package pipeline

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/tree"
)

var sample = message{term: 3, previous: position{7, 2}, commit: 6, wantsAck: true, entries: []*raft.Log{
	{Index: 8, Term: 2, Type: raft.LogNoop},
	{Index: 9, Term: 3, Type: raft.LogCommand, Data: []byte("data"), AppendedAt: time.Unix(0, 5)},
}}

func readMessage(frame []byte) (message, error) {
	body, err := readFrame(bytes.NewReader(frame), maxBodyBytes)
	if err != nil {
		return message{}, err
	}
	return decodeMessage(body)
}

func TestWireFormatIsStable(t *testing.T) {
	const messageHex = "0000004f693a931a" + "010000000000000003000000000000000700000000000000020000000000000006" +
		"010000000000000002000000000000000000000000" + "00000000000000000300000000000000050000000464617461"
	const ackHex = "000000191a0a8a1b" + "01000000000000000300000000000000090000000000000057"
	response := ack{success: true, term: 3, index: 9, bytes: 87}
	if got := hex.EncodeToString(sample.frame(nil)); got != messageHex {
		t.Errorf("message: %s", got)
	}
	if got := hex.EncodeToString(response.frame(nil)); got != ackHex {
		t.Errorf("acknowledgement: %s", got)
	}
	if got, err := readMessage(sample.frame(nil)); err != nil || !reflect.DeepEqual(got, sample) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	if got, err := readAck(bytes.NewReader(response.frame(nil))); err != nil || got != response {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func TestEveryFlippedBitIsDetected(t *testing.T) {
	for bit := range 8 * len(sample.frame(nil)) {
		frame := sample.frame(nil)
		frame[bit/8] ^= 1 << (bit % 8)
		if _, err := readMessage(frame); !errors.Is(err, tree.ErrCorrupt) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("bit %d: %v", bit, err)
		}
	}
}

func FuzzDecodeMessage(f *testing.F) {
	body := sample.frame(nil)[frameHeaderBytes:]
	for size := range len(body) + 1 {
		f.Add(body[:size])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if m, err := decodeMessage(body); err == nil && !bytes.Equal(m.frame(nil)[frameHeaderBytes:], body) {
			t.Errorf("%x does not encode to the same bytes", body)
		}
	})
}

func TestFirstEntriesFitInOneMessage(t *testing.T) {
	for name, test := range map[string]struct {
		sizes []int
		want  int
	}{
		"none":              {nil, 0},
		"exactly the limit": {[]int{MessageBytes - 1, 1, 1}, 2},
		"one large entry":   {[]int{2 * MessageBytes, 1}, 1},
		"many empty ones":   {make([]int, messageEntries+1), messageEntries},
	} {
		var entries []*raft.Log
		for _, size := range test.sizes {
			entries = append(entries, &raft.Log{Data: make([]byte, size)})
		}
		if got := len(FirstEntries(entries)); got != test.want {
			t.Errorf("%s: %d entries, want %d", name, got, test.want)
		}
	}
}
