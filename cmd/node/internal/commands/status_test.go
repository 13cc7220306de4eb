package commands_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/term"
)

// statusOf starts a fake node with the given status and the members a, b and c.
func statusOf(t *testing.T, status string) *clitest.Scripted {
	t.Helper()
	return statusAmong(t, status, `[{"id":"a","address":"h1:7001","voter":true,"leader":true,"self":true},`+
		`{"id":"b","address":"h2:7001"},{"id":"c","address":"h3:7001"}]`)
}

// statusAmong starts a fake node with the given status and members.
func statusAmong(t *testing.T, status, members string) *clitest.Scripted {
	t.Helper()
	return clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/members" {
			io.WriteString(w, `{"members":`+members+`}`)
			return
		}
		io.WriteString(w, status)
	})
}

const (
	statusA = `{"id":"a","role":"leader","leader":"a","term":3,"ready":true,` +
		`"revision":17,"digest":"0123456789abcdef","items":4,"error":""}`
	statusB = `{"id":"b","role":"stopped","leader":"","term":3,"ready":false,` +
		`"revision":9,"digest":"fedcba9876543210","items":2,"error":"disk is full"}`
)

func TestStatusShowsEachMembersReport(t *testing.T) {
	a, b := statusOf(t, statusA), statusOf(t, statusB)
	got := clitest.Run(t.Context(), "", "status", "--addr", a.URL+","+b.URL)
	want := []string{
		"MEMBER ROLE LEADER TERM READY REVISION DIGEST ITEMS ADDRESS",
		"a leader a 3 yes 17 0123456 4 " + host(a.URL),
		"b stopped none 3 no 9 fedcba9 2 " + host(b.URL),
		"no status from c: list all nodes in --addr to see them",
		"b has stopped: disk is full",
	}
	if rows := clitest.Fields(got.Stdout); !equalLines(rows, want) {
		t.Errorf("table:\n%s", got.Stdout)
	}
}

func TestStatusFailsWhileAGivenNodeIsNotReady(t *testing.T) {
	ready, stopped := statusOf(t, statusA).URL, statusOf(t, statusB).URL
	candidate := statusOf(t, `{"id":"c","role":"candidate","not_ready":"no leader"}`).URL
	mirror := statusOf(t, `{"id":"m","role":"mirror","not_ready":"cut off"}`).URL
	foreign := statusOf(t, `{"id":"c","leader":"c","term":3}`).URL
	forbidden := clitest.RejectWith(t, http.StatusForbidden, "forbidden", "no permission").URL
	polling := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, map[string]string{
			"/v1/status": statusA, "/v1/members": `{"members":[{"id":"a"},{"id":"b"}]}`, "/v1/survey": `{"members":[{"id":"b","ready":false}]}`,
		}[r.URL.Path])
	}).URL
	for _, test := range []struct {
		name      string
		addresses []string
		code      int
		stderr    string
	}{
		{"ready", []string{ready}, cli.ExitOK, ""},
		{"another member is not ready", []string{polling}, cli.ExitOK, ""},
		{"no quorum", []string{candidate}, cli.ExitUnavailable, "not ready: c;"},
		{"some of several", []string{ready, stopped, candidate}, cli.ExitUnavailable, "not ready: b, c;"},
		{"mirror", []string{ready, mirror}, cli.ExitUnavailable, "not ready: m;"},
		{"disagreement comes first", []string{ready, foreign}, cli.ExitError, "the nodes disagree"},
		{"a refusal comes first", []string{candidate, forbidden}, cli.ExitForbidden, "no permission"},
	} {
		for flag, start := range map[string]string{"--json=false": "MEMBER", "--json": `{"nodes":[`} {
			got := clitest.Run(t.Context(), "", "status", flag, "--addr", strings.Join(test.addresses, ","))
			if got.Code != test.code || !strings.HasPrefix(got.Stdout, start) || !strings.Contains(got.Stderr, test.stderr) {
				t.Errorf("%s, %s: got %+v, want exit status %d and %q", test.name, flag, got, test.code, test.stderr)
			}
		}
	}
}

func TestStatusReportsWhyANodeIsNotReady(t *testing.T) {
	const reason = "a is not ready: no leader for 3s\n"
	for commitIndex, want := range map[string]string{
		"7": reason,
		"0": reason + "a has not caught up since it started, so it may show an older state than it has on disk\n",
	} {
		node := statusOf(t, `{"id":"a","role":"candidate","not_ready":"no leader for 3s","commit_index":`+commitIndex+`}`)
		got := clitest.Run(t.Context(), "", "status", "--addr", node.URL).Stdout
		if !strings.HasSuffix(got, want) {
			t.Errorf("with commit index %s, status prints:\n%s", commitIndex, got)
		}
	}
}

func TestStatusReportsALongStepOnce(t *testing.T) {
	const step = "writing a snapshot: 12 bytes"
	for fields, want := range map[string]string{
		`"ready":true`:                          "a is " + step + "\n",
		`"not_ready":"no leader; ` + step + `"`: "a is not ready: no leader; " + step + "\n",
	} {
		node := statusOf(t, `{"id":"a","commit_index":7,"progress":"`+step+`",`+fields+`}`)
		got := clitest.Run(t.Context(), "", "status", "--addr", node.URL).Stdout
		if !strings.HasSuffix(got, want) || strings.Count(got, step) != 1 {
			t.Errorf("with %s, status prints:\n%s", fields, got)
		}
	}
}

func TestStatusOfAMissingMemberIsAnErrorAfterTheTable(t *testing.T) {
	a, missing := statusOf(t, statusA), clitest.ClosedPortURL(t)
	got := clitest.Run(t.Context(), "", "status", "--addr", a.URL+","+missing)
	want := "node: 1 of 2 nodes did not respond: " + missing + ": dial tcp"
	if got.Code != cli.ExitUnavailable || !strings.HasPrefix(got.Stderr, want) {
		t.Errorf("exit status %d, stderr %q", got.Code, got.Stderr)
	}
	if rows := clitest.Fields(got.Stdout); len(rows) != 4 || rows[2] != "? unknown "+host(missing) {
		t.Errorf("table:\n%s", got.Stdout)
	}
}

func TestStatusShowsEachMemberOnceWhenOthersAreUnreachable(t *testing.T) {
	a, first, second := statusOf(t, statusA), clitest.ClosedPortURL(t), clitest.ClosedPortURL(t)
	got := clitest.Run(t.Context(), "", "status", "--addr", a.URL+","+first+","+second)
	want := []string{
		"MEMBER ROLE LEADER TERM READY REVISION DIGEST ITEMS ADDRESS",
		"a leader a 3 yes 17 0123456 4 " + host(a.URL),
		"? unknown " + host(first),
		"? unknown " + host(second),
		"no status from b, c",
	}
	if rows := clitest.Fields(got.Stdout); got.Code != cli.ExitUnavailable || !equalLines(rows, want) {
		t.Errorf("exit status %d, table:\n%s", got.Code, got.Stdout)
	}
	for line := range strings.Lines(got.Stdout) {
		if len(line) > term.DefaultWidth+1 {
			t.Errorf("line is too long for a terminal: %s", line)
		}
	}
}

func TestStatusWarnsOfNodesThatContradictEachOther(t *testing.T) {
	const members = `[{"id":"a"},{"id":"b"}]`
	answer := func(id, cluster, leader string, term, revision int, digest string) string {
		return fmt.Sprintf(`{"id":%q,"ready":true,"cluster":%q,"leader":%q,"term":%d,"revision":%d,"digest":%q}`,
			id, cluster, leader, term, revision, digest)
	}
	first := answer("a", "shop", "a", 3, 17, "0123")
	tests := []struct {
		name, second, members string
		want                  string // empty if the two nodes agree
	}{
		{"who are equal", answer("b", "shop", "a", 3, 17, "0123"), members, ""},
		{"who are at different terms and revisions", answer("b", "shop", "b", 4, 18, "4567"), members, ""},
		{"of whom one knows no leader", answer("b", "shop", "", 3, 17, "0123"), members, ""},
		{"who name their members in another order", answer("b", "shop", "a", 3, 17, "0123"), `[{"id":"b"},{"id":"a"}]`, ""},
		{"in the leader", answer("b", "shop", "b", 3, 16, "4567"), members,
			"a reports the leader of term 3 as a, but b reports b; check that --addr"},
		{"in the digest", answer("b", "shop", "a", 3, 17, "4567"), members,
			"a reports the digest of revision 17 as 0123, but b reports 4567"},
		{"in the name of the cluster", answer("b", "depot", "a", 3, 17, "0123"), members,
			"a reports cluster name shop, but b reports depot"},
		{"in the members", answer("b", "shop", "a", 3, 17, "0123"), `[{"id":"b"},{"id":"c"}]`,
			"a reports members [a, b], but b reports [b, c]"},
		{"in two things", answer("b", "depot", "b", 3, 16, "4567"), members,
			"a reports cluster name shop, but b reports depot; a reports the leader of term 3 as a, but b reports b"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			a, b := statusAmong(t, first, members), statusAmong(t, test.second, test.members)
			got := clitest.Run(t.Context(), "", "status", "--addr", a.URL+","+b.URL)
			if test.want == "" && (got.Code != cli.ExitOK || got.Stderr != "") {
				t.Errorf("exit status %d, stderr %q", got.Code, got.Stderr)
			}
			if test.want != "" && (got.Code != cli.ExitError ||
				!strings.HasPrefix(got.Stderr, "node: the nodes disagree: "+test.want)) {
				t.Errorf("exit status %d, stderr %q, want %q", got.Code, got.Stderr, test.want)
			}
		})
	}
}

func TestNodeAskedInTheMidstOfAnElectionIsAskedAgain(t *testing.T) {
	a := statusOf(t, statusA)
	var asked atomic.Int64
	b := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		leader := "b"
		if r.URL.Path == "/v1/status" && asked.Add(1) > 1 {
			leader = "a"
		}
		fmt.Fprintf(w, `{"id":"b","ready":true,"leader":%q,"term":3}`, leader)
	})
	got := clitest.Run(t.Context(), "", "status", "--addr", a.URL+","+b.URL)
	if got.Code != cli.ExitOK || got.Stderr != "" || strings.Contains(got.Stdout, " b ") {
		t.Errorf("exit status %d, stderr %q, stdout:\n%s", got.Code, got.Stderr, got.Stdout)
	}
}

func TestDisagreementOutranksUnreachableNode(t *testing.T) {
	a, b := statusOf(t, statusA), statusOf(t, strings.Replace(statusA, `"leader":"a"`, `"leader":"b"`, 1))
	missing := clitest.ClosedPortURL(t)
	got := clitest.Run(t.Context(), "", "status", "--addr", a.URL+","+b.URL+","+missing)
	want := "a reports the leader of term 3 as a, but a reports b; 1 of 3 nodes did not respond: " + missing
	if got.Code != cli.ExitError || !strings.Contains(got.Stderr, want) {
		t.Errorf("exit status %d, stderr %q", got.Code, got.Stderr)
	}
}

func TestStatusAsJSONHasEveryAnswer(t *testing.T) {
	a, missing := statusOf(t, statusA), clitest.ClosedPortURL(t)
	got := clitest.Run(t.Context(), "", "status", "--json", "--addr", a.URL+","+missing)
	first := `{"nodes":[{"url":"` + a.URL + `","status":` + statusA + `,"members":` +
		`[{"id":"a","address":"h1:7001","voter":true,"leader":true,"self":true},`
	second := `,{"url":"` + missing + `","error":"`
	if got.Code != cli.ExitUnavailable || !strings.HasPrefix(got.Stdout, first) || !strings.Contains(got.Stdout, second) {
		t.Errorf("exit status %d, stdout %s", got.Code, got.Stdout)
	}
}

// host formats a URL as the status table does.
func host(url string) string { return strings.TrimPrefix(url, "http://") }

func equalLines(a, b []string) bool { return strings.Join(a, "\n") == strings.Join(b, "\n") }

func TestStatusSaysWhatHoldsTheLevelBack(t *testing.T) {
	node := statusOf(t, `{"id":"a","role":"follower","ready":true,"level":5,"known_level":6,"level_held_back":"member c is unreachable"}`)
	got := clitest.Run(t.Context(), "", "status", "--addr", node.URL)
	if want := "the feature level is 5 instead of 6: member c is unreachable\n"; got.Code != cli.ExitOK || !strings.Contains(got.Stdout, want) {
		t.Errorf("got %+v, want the line %q", got, want)
	}
}

func TestAddressWithoutItsPrefixGetsAHint(t *testing.T) {
	for status, hinted := range map[int]bool{http.StatusNotFound: true, http.StatusMethodNotAllowed: true, http.StatusTeapot: false} {
		service := clitest.Script(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		got := clitest.Run(t.Context(), "", "get", "a", "--addr", service.URL)
		if strings.Contains(got.Stderr, "/admin") != hinted {
			t.Errorf("status %d: stderr %q", status, got.Stderr)
		}
	}
}

func TestStatusDoesNotTakeARejectedTokenForAnOutage(t *testing.T) {
	node := clitest.RejectWith(t, http.StatusUnauthorized, "unauthenticated", "unknown token")
	got := clitest.Run(t.Context(), "", "status", "--addr", node.URL+","+node.URL)
	if got.Code != cli.ExitForbidden || !strings.Contains(got.Stderr, "2 of 2 nodes did not report their status: unknown token") {
		t.Errorf("got %+v", got)
	}
}

func TestStatusAndMembersNameEachNodeThatIsShortOfCPU(t *testing.T) {
	a := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, map[string]string{
			"/v1/status":  `{"id":"a","role":"leader","ready":true,"scheduling_delay":1.001}`,
			"/v1/members": `{"members":[{"id":"a"},{"id":"b"},{"id":"c"}]}`,
			"/v1/survey": `{"members":[{"id":"a","ready":true,"scheduling_delay":1.001},` +
				`{"id":"b","ready":true,"scheduling_delay":0.3},{"id":"c","ready":true}]}`,
		}[r.URL.Path])
	})
	for command, mentions := range map[string]int{"status": 2, "members": 4} {
		got := clitest.Run(t.Context(), "", command, "--addr", a.URL)
		if got.Code != cli.ExitOK || strings.Count(got.Stdout, "short of CPU") != mentions ||
			!strings.Contains(got.Stdout, "a is short of CPU time: its goroutines wait 1.001s;") ||
			!strings.Contains(got.Stdout, "b is short of CPU time: its goroutines wait 300ms;") {
			t.Errorf("%s: exit status %d, output:\n%s", command, got.Code, got.Stdout)
		}
	}
}

func TestPollsGetTheWholeTimeoutOnlyOnANodeThatIsShortOfCPU(t *testing.T) {
	for status, wantLong := range map[string]bool{`{"id":"a","ready":true}`: false, `{"id":"a","ready":true,"scheduling_delay":1}`: true} {
		for command, wantPolls := range map[string]int64{"status": 1, "members": 2} {
			var polls atomic.Int64
			a := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
				switch r.URL.Path {
				case "/v1/status":
					io.WriteString(w, status)
				case "/v1/members":
					io.WriteString(w, `{"members":[{"id":"a"},{"id":"b"}]}`)
				default:
					polls.Add(1)
					timeout, err := time.ParseDuration(r.URL.Query().Get("timeout"))
					if err != nil || (timeout > 2*time.Second) != wantLong {
						t.Errorf("%s requests %s from a node with the status %s", command, r.URL, status)
					}
					io.WriteString(w, `{}`)
				}
			})
			clitest.MustRun(t, "", command, "--addr", a.URL, "--timeout", "1m")
			if got := polls.Load(); got != wantPolls {
				t.Errorf("%s made %d polls, want %d", command, got, wantPolls)
			}
		}
	}
}
