//go:build unix

package cli

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// tokenEcho creates a client from args, and returns a function that reports the token of a new request.
func tokenEcho(t *testing.T, stderr io.Writer, args ...string) (func() string, error) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	}))
	t.Cleanup(server.Close)
	var flags ClientFlags
	cmd := new(cobra.Command)
	cmd.SetErr(stderr)
	flags.Register(cmd)
	if err := cmd.ParseFlags(append(args, "--addr", server.URL)); err != nil {
		t.Fatal(err)
	}
	nodes, err := flags.Client(cmd)
	return func() string {
		defer nodes.Close()
		token, err := nodes.Do(t.Context(), http.MethodGet, "/", nil)
		if err != nil {
			t.Error(err)
		}
		return string(token)
	}, err
}

func TestClientFollowsItsTokenFile(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) error {
		return errors.Join(os.WriteFile(name, []byte(text), 0o600), os.Chtimes(name, time.Unix(1, 0), time.Unix(1, 0)))
	}
	if err := write("token", "t1\n"); err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	sent, err := tokenEcho(t, &stderr, "--token-file", "token")
	if err != nil {
		t.Fatal(err)
	}
	expect := func(want string, warnings int, steps ...error) {
		t.Helper()
		if got, err := sent(), errors.Join(steps...); err != nil || got != want || strings.Count(stderr.String(), "warning") != warnings {
			t.Fatalf("sent %q, want %q and %d warnings; stderr %q, error %v", got, want, warnings, &stderr, err)
		}
	}
	expect("t1", 0)
	expect("t2", 0, write("token", "t2\n"))
	expect("t3", 0, write("next", "t3\n"), os.Rename("next", "token"))
	for _, target := range []string{"t4", "t5"} {
		expect(target, 0, write(target, target+"\n"), os.Symlink(target, "next"), os.Rename("next", "token"))
	}
	expect("t5", 1, os.Remove("token"))
	expect("t5", 1, write("token", ""))
	expect("t6", 1, write("token", "\xff\xfet\x006\x00\r\x00\n\x00"))
	expect("t6", 2, write("token", "t7\x1b"))
}

func TestTokenFromAPipeIsReadOnce(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprintln(w, "secret")
	w.Close()
	var stderr strings.Builder
	if sent, err := tokenEcho(t, &stderr, "--token-file", fmt.Sprint("/dev/fd/", r.Fd())); err != nil || sent() != "secret" || stderr.Len() > 0 {
		t.Errorf("the token was not sent quietly: stderr %q, error %v", &stderr, err)
	}
}

func TestTokenVariableTakesTheContentOfAFile(t *testing.T) {
	for _, text := range []string{"secret\n", "secret\r", "\uFEFFsecret\r\n"} {
		t.Setenv("GSTATE_TOKEN", text)
		if sent, err := tokenEcho(t, io.Discard); err != nil || sent() != "secret" {
			t.Errorf("%q was not sent as its token: error %v", text, err)
		}
	}
	t.Setenv("GSTATE_TOKEN", "secret\nsha256:00")
	_, err := tokenEcho(t, io.Discard)
	if code, _ := Explain(err); code != ExitUsage || !strings.HasPrefix(err.Error(), "GSTATE_TOKEN") || strings.Contains(err.Error(), "secret") {
		t.Errorf("two lines: status %d, error %v", code, err)
	}
}
