package transport

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestHandshakeRequestRoundTrip(t *testing.T) {
	long := strings.Repeat("n", MaxNameBytes)
	for _, want := range []handshakeRequest{
		{stream: streamRaft, maxBody: 1, cluster: "c", from: "a", to: "b"},
		{stream: streamRequests, maxBody: maxWireBytes, cluster: long, from: long, to: long},
	} {
		r := iotest.OneByteReader(io.MultiReader(bytes.NewReader(want.encode()), strings.NewReader("next")))
		got, err := readHandshakeRequest(r)
		if err != nil || got != want {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
		if rest, _ := io.ReadAll(r); string(rest) != "next" {
			t.Errorf("what follows the preface is %q", rest)
		}
	}
}

func TestHandshakeResponseRoundTrip(t *testing.T) {
	for _, want := range []handshakeResponse{
		{code: accepted, serverLimits: serverLimits{1, 2, 3}},
		{code: rejectedBusy, detail: strings.Repeat("d", MaxNameBytes)},
	} {
		got, err := readHandshakeResponse(bytes.NewReader(want.encode()))
		if err != nil || got != want {
			t.Errorf("got %+v, %v, want %+v", got, err, want)
		}
	}
	long := handshakeResponse{code: rejectedBusy, detail: strings.Repeat("d", 2*MaxNameBytes)}
	if got, err := readHandshakeResponse(bytes.NewReader(long.encode())); err != nil || len(got.detail) != MaxNameBytes {
		t.Errorf("a long detail came as %d bytes, %v", len(got.detail), err)
	}
}

// The encoding of version 1 must not change, because a cluster can mix releases.
func TestWireFormatV1(t *testing.T) {
	p := handshakeRequest{stream: streamRequests, maxBody: 0x01020304, cluster: "cl", from: "a", to: "bb"}
	want := "gstP\x01\x02\x00\x10" + "\x01\x02\x03\x04" + "\x02cl" + "\x01a" + "\x02bb" + "\x3f\xa2\xb4\xb6"
	if got := string(p.encode()); got != want {
		t.Errorf("preface is %q\nwant %q", got, want)
	}
	a := handshakeResponse{code: rejectedNode, serverLimits: serverLimits{1, 2, 3}, detail: "no"}
	want = "gstP\x01\x03\x00\x13" + "\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00\x03" + "\x02no" + "\xb0\x8d\x17\xc4"
	if got := string(a.encode()); got != want {
		t.Errorf("answer is %q\nwant %q", got, want)
	}
	f := frame{typ: frameRequest, kind: 7, id: 0x0102030405060708, body: []byte("body")}
	want = "\x00\x00\x00\x04\x01\x07\x01\x02\x03\x04\x05\x06\x07\x08" + "\x38\xdd\xd0\x62" + "body"
	if got := string(encodeFrame(f)); got != want {
		t.Errorf("frame is %q\nwant %q", got, want)
	}
}

func TestCorruptHandshakeIsRejected(t *testing.T) {
	whole := handshakeRequest{stream: streamRaft, maxBody: 5, cluster: "c", from: "a", to: "b"}.encode()
	for bit := range 8 * len(whole) {
		damaged := bytes.Clone(whole)
		damaged[bit/8] ^= 1 << (bit % 8)
		if p, err := readHandshakeRequest(bytes.NewReader(damaged)); err == nil {
			t.Errorf("bit %d: read %+v", bit, p)
		}
	}
	for n := 1; n < len(whole); n++ {
		if _, err := readHandshakeRequest(bytes.NewReader(whole[:n])); err != io.ErrUnexpectedEOF {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

// FuzzHandshake decodes arbitrary bytes as both handshake messages. Decoding must not panic, must
// return only expected errors, and must round-trip.
func FuzzHandshake(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Add(handshakeRequest{stream: streamRaft, maxBody: 5, cluster: "c", from: "a", to: "b"}.encode())
	f.Add(handshakeRequest{stream: 9, maxBody: 5, cluster: "c", from: "a", to: "b"}.encode())
	f.Add(handshakeResponse{code: rejectedPeer, serverLimits: serverLimits{1, 2, 3}, detail: "no"}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		p, err := readHandshakeRequest(bytes.NewReader(data))
		checkHandshakeRoundTrip(t, data, p.encode(), err)
		a, err := readHandshakeResponse(bytes.NewReader(data))
		checkHandshakeRoundTrip(t, data, a.encode(), err)
	})
}

func checkHandshakeRoundTrip(t *testing.T, data, again []byte, err error) {
	t.Helper()
	switch {
	case err == nil:
		if !bytes.HasPrefix(data, again) {
			t.Errorf("%x was read from %x", again, data)
		}
	case !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrVersion) && err != io.EOF && err != io.ErrUnexpectedEOF:
		t.Errorf("unexpected error %v", err)
	}
}
