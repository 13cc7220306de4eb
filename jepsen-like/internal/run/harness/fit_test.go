package harness

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

func TestLongFaultRunsOnlyIfNamed(t *testing.T) {
	for _, test := range []struct {
		name    string
		run     time.Duration
		nemeses []string
		want    error
	}{
		{"a short run", 11 * time.Second, []string{nemesis.Every}, ErrTooLong},
		{"a long run", 12 * time.Second, []string{nemesis.Every}, nil},
		{"a short run that names it", time.Second, []string{nemesis.Every, nemesis.LongPauseName}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := Config{Time: test.run, Period: time.Second, Nemeses: test.nemeses}
			pause := []nemesis.Nemesis{nemesis.NewLongPause(stubNodes{})}
			if err := c.fit(pause)[0].Available(); !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
		})
	}
	cannot := []nemesis.Nemesis{nemesis.NewLongPause(noPause{})}
	if err := (Config{}).fit(cannot)[0].Available(); !errors.Is(err, errRigid) {
		t.Errorf("got %v, want the fault's own reason", err)
	}
}
