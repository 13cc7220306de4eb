package transport

import (
	"errors"
	"fmt"
	"testing"

	"example.com/gstate/internal/testkit/descriptorstest"
)

// A few mirrors are accepted even if the service around the node holds nearly all descriptors.
func TestMirrorsLeaveTheLastDescriptorsToMembers(t *testing.T) {
	const tried = 20
	for free, want := range map[int]int{250: tried, 170: 16} {
		t.Run(fmt.Sprint(free), func(t *testing.T) {
			address, accepted := openForMirrors(t, nil, "token"), 0
			descriptorstest.Leave(t, free)
			for range tried {
				m, err := OpenMirror(MirrorConfig{ID: "m", Cluster: "c", Token: "token"})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { m.Close() })
				if _, err := m.Call(t.Context(), address, 1, nil); err == nil {
					accepted++
				} else if !errors.Is(err, ErrBusy) {
					t.Fatal(err)
				}
			}
			if accepted != want {
				t.Errorf("%d connections are accepted, want %d", accepted, want)
			}
		})
	}
}
