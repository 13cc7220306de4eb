package world

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/load/client"
)

// This also holds if the node replaces a voter, and it can be killed meanwhile.
func TestJoiningNodeWaitsForLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *Fleet, clients *http.Client) {
		operator := f.Operator(clients.Transport)
		for _, step := range []error{
			f.Dismiss("c"), operator.Remove("c"), f.Kill("b"),
			f.Join("c"), f.Join("d"), f.Kill("d"), f.Start("b"),
		} {
			if step != nil {
				t.Fatal(step)
			}
		}
		time.Sleep(10 * time.Second)
		if !f.Running("c") || f.Running("d") {
			t.Errorf("running: c %v, d %v", f.Running("c"), f.Running("d"))
		}
		if err := operator.Promote("c"); err != nil {
			t.Error(err)
		}
		voters, err := client.New(f.Addresses(), clients.Transport).Voters(t.Context(), "a")
		if err != nil || !slices.Equal(voters, f.IDs()) {
			t.Errorf("voters %q, %v", voters, err)
		}
		if crashes := f.Crashes(); len(crashes) > 0 {
			t.Errorf("crashes %v", crashes)
		}
	})
}
