package errtext_test

import (
	"os"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/transport"
)

// The literals in this file come from releases. Never edit them.

func TestTextsAreThoseOfTheReleases(t *testing.T) {
	known := []string{"a", "b"}
	for _, c := range []struct{ got, want string }{
		{errtext.NoLog, "this member does not have the cluster's Raft log"},
		{errtext.Descriptors, "running out of file descriptors"},
		{errtext.DiskFull, "disk is full"},
		{errtext.CatchingUp, "catching up"},
		{errtext.TwoClusters, `see "Two clusters" in docs/runbooks.md`},
		{errtext.UnknownParameter("x", known), `unknown parameter "x", expected one of ["a" "b"]`},
		{errtext.UnknownField("x", known), `unknown field "x", expected one of ["a" "b"]`},
		{transport.ErrNoHandler.Error(), "node has no handler for this kind of request"},
		{(&cluster.Error{Operation: errtext.Read, Err: cluster.ErrNotReady}).Error(), "read: not ready"},
	} {
		if c.got != c.want {
			t.Errorf("the text is %q, but releases send and match %q", c.got, c.want)
		}
	}
}

func TestWebUIMatchesTheSameTexts(t *testing.T) {
	script, err := os.ReadFile("../../cluster/web/page/files/diagnose.js")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{errtext.DiskFull, errtext.CatchingUp} {
		if n := strings.Count(string(script), "/"+text+"/"); n != 1 {
			t.Errorf("diagnose.js has the pattern /%s/ %d times, want once", text, n)
		}
	}
}
