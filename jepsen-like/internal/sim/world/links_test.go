package world

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// TestLinks measures the transit time over each kind of link.
func TestLinks(t *testing.T) {
	for _, test := range []struct {
		name        string
		link        nemesis.Link
		least, most time.Duration
	}{
		{"sound", nemesis.Link{}, 0, 3 * time.Millisecond},
		{"delayed", nemesis.Link{Delay: time.Second}, time.Second, time.Second + 3*time.Millisecond},
		{"with jitter", nemesis.Link{Jitter: time.Second}, 10 * time.Millisecond, time.Second},
		{"with losses", nemesis.Link{Loss: 1}, resendTime, time.Hour},
		{"narrow", nemesis.Link{BytesPerSecond: 10}, 10 * time.Second, 10*time.Second + 3*time.Millisecond},
		{"cut for a minute", nemesis.Link{Cut: true}, time.Minute, time.Minute + 3*time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := NewFleet(New(t, ShortRun(1), NoBug, nil))
				l, err := NewLinks(f)
				if err != nil {
					t.Fatal(err)
				}
				listener, err := f.Net.Host("b").Listen(t.Context(), "b:1")
				if err != nil {
					t.Fatal(err)
				}
				defer listener.Close()
				from, err := f.Net.Host("a").Dial(t.Context(), "b:1")
				if err != nil {
					t.Fatal(err)
				}
				defer from.Close()
				to, err := listener.Accept()
				if err != nil {
					t.Fatal(err)
				}
				defer to.Close()
				if err := l.SetLink("a", "b", test.link); err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Minute, func() { _ = l.SetLink("a", "b", nemesis.Link{}) })
				began := time.Now()
				if _, err := from.Write(make([]byte, 100)); err != nil {
					t.Fatal(err)
				}
				if _, err := to.Read(make([]byte, 100)); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took < test.least || took > test.most {
					t.Errorf("it took %v, want %v to %v", took, test.least, test.most)
				}
				if touched := l.Touched() > 0; touched != (test.link != nemesis.Link{}) {
					t.Errorf("%d messages were touched", l.Touched())
				}
			})
		})
	}
}

func TestLinksRejectPacketFaults(t *testing.T) {
	l := &wires{}
	for _, link := range []nemesis.Link{{Duplicate: 0.1}, {Reorder: 0.1}, {Corrupt: 0.1}} {
		if err := l.SetLink("a", "b", link); !errors.Is(err, errPacketFault) {
			t.Errorf("%+v: %v", link, err)
		}
	}
}
