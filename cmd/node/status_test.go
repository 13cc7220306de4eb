package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

// statusOf starts a fake node with the given status and the members a, b and c.
func statusOf(t *testing.T, status string) *scripted {
	t.Helper()
	return statusAmong(t, status, `[{"id":"a","address":"h1:7001","voter":true,"leader":true,"self":true},`+
		`{"id":"b","address":"h2:7001"},{"id":"c","address":"h3:7001"}]`)
}

// statusAmong starts a fake node with the given status and members.
func statusAmong(t *testing.T, status, members string) *scripted {
	t.Helper()
	return script(t, func(w http.ResponseWriter, r *http.Request) {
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
	got := runProgram(t.Context(), "", "status", "--addr", a.url+","+b.url)
	if got.code != cli.ExitOK || got.stderr != "" {
		t.Errorf("exit status %d, stderr %q", got.code, got.stderr)
	}
	want := []string{
		"MEMBER ROLE LEADER TERM READY REVISION DIGEST ITEMS ADDRESS",
		"a leader a 3 yes 17 0123456 4 " + host(a.url),
		"b stopped - 3 no 9 fedcba9 2 " + host(b.url),
		"no status from c: list all nodes in --addr to see them",
		"b has stopped: disk is full",
	}
	if rows := fields(got.stdout); !equalLines(rows, want) {
		t.Errorf("table:\n%s", got.stdout)
	}
}

func TestStatusReportsWhyANodeIsNotReady(t *testing.T) {
	node := statusOf(t, `{"id":"a","role":"candidate","not_ready":"no leader for 3s"}`)
	const want = "a is not ready: no leader for 3s\nuntil a restarted node has caught up, it shows an older state than it has on disk\n"
	if got := mustRun(t, "", "status", "--addr", node.url); !strings.HasSuffix(got, want) {
		t.Errorf("status prints:\n%s", got)
	}
}

func TestStatusOfAMissingMemberIsAnErrorAfterTheTable(t *testing.T) {
	a, missing := statusOf(t, statusA), closedPortURL(t)
	got := runProgram(t.Context(), "", "status", "--addr", a.url+","+missing)
	want := "node: 1 of 2 nodes did not respond: " + missing + ": dial tcp"
	if got.code != cli.ExitUnavailable || !strings.HasPrefix(got.stderr, want) {
		t.Errorf("exit status %d, stderr %q", got.code, got.stderr)
	}
	if rows := fields(got.stdout); len(rows) != 4 || rows[2] != "? unknown "+host(missing) {
		t.Errorf("table:\n%s", got.stdout)
	}
}

func TestStatusShowsEachMemberOnceWhenOthersAreUnreachable(t *testing.T) {
	a, first, second := statusOf(t, statusA), closedPortURL(t), closedPortURL(t)
	got := runProgram(t.Context(), "", "status", "--addr", a.url+","+first+","+second)
	want := []string{
		"MEMBER ROLE LEADER TERM READY REVISION DIGEST ITEMS ADDRESS",
		"a leader a 3 yes 17 0123456 4 " + host(a.url),
		"? unknown " + host(first),
		"? unknown " + host(second),
		"no status from b, c",
	}
	if rows := fields(got.stdout); got.code != cli.ExitUnavailable || !equalLines(rows, want) {
		t.Errorf("exit status %d, table:\n%s", got.code, got.stdout)
	}
	for line := range strings.Lines(got.stdout) {
		if len(line) > term.DefaultWidth+1 {
			t.Errorf("line is too long for a terminal: %s", line)
		}
	}
}

func TestStatusWarnsOfNodesThatContradictEachOther(t *testing.T) {
	const members = `[{"id":"a"},{"id":"b"}]`
	answer := func(id, cluster, leader string, term, revision int, digest string) string {
		return fmt.Sprintf(`{"id":%q,"cluster":%q,"leader":%q,"term":%d,"revision":%d,"digest":%q}`,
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
			got := runProgram(t.Context(), "", "status", "--addr", a.url+","+b.url)
			if test.want == "" && (got.code != cli.ExitOK || got.stderr != "") {
				t.Errorf("exit status %d, stderr %q", got.code, got.stderr)
			}
			if test.want != "" && (got.code != cli.ExitError ||
				!strings.HasPrefix(got.stderr, "node: the nodes disagree: "+test.want)) {
				t.Errorf("exit status %d, stderr %q, want %q", got.code, got.stderr, test.want)
			}
		})
	}
}

func TestNodeAskedInTheMidstOfAnElectionIsAskedAgain(t *testing.T) {
	a := statusOf(t, statusA)
	var asked atomic.Int64
	b := script(t, func(w http.ResponseWriter, r *http.Request) {
		leader := "b"
		if r.URL.Path == "/v1/status" && asked.Add(1) > 1 {
			leader = "a"
		}
		fmt.Fprintf(w, `{"id":"b","leader":%q,"term":3}`, leader)
	})
	got := runProgram(t.Context(), "", "status", "--addr", a.url+","+b.url)
	if got.code != cli.ExitOK || got.stderr != "" || strings.Contains(got.stdout, " b ") {
		t.Errorf("exit status %d, stderr %q, stdout:\n%s", got.code, got.stderr, got.stdout)
	}
}

func TestDisagreementOutranksUnreachableNode(t *testing.T) {
	a, b := statusOf(t, statusA), statusOf(t, strings.Replace(statusA, `"leader":"a"`, `"leader":"b"`, 1))
	missing := closedPortURL(t)
	got := runProgram(t.Context(), "", "status", "--addr", a.url+","+b.url+","+missing)
	want := "a reports the leader of term 3 as a, but a reports b; 1 of 3 nodes did not respond: " + missing
	if got.code != cli.ExitError || !strings.Contains(got.stderr, want) {
		t.Errorf("exit status %d, stderr %q", got.code, got.stderr)
	}
}

func TestStatusAsJSONHasEveryAnswer(t *testing.T) {
	a, missing := statusOf(t, statusA), closedPortURL(t)
	got := runProgram(t.Context(), "", "status", "--json", "--addr", a.url+","+missing)
	first := `{"nodes":[{"url":"` + a.url + `","status":` + statusA + `,"members":` +
		`[{"id":"a","address":"h1:7001","voter":true,"leader":true,"self":true},`
	second := `,{"url":"` + missing + `","error":"`
	if got.code != cli.ExitUnavailable || !strings.HasPrefix(got.stdout, first) || !strings.Contains(got.stdout, second) {
		t.Errorf("exit status %d, stdout %s", got.code, got.stdout)
	}
}

// host formats a URL as the status table does.
func host(url string) string { return strings.TrimPrefix(url, "http://") }

// fields returns the lines of a table with single spaces between the cells.
func fields(table string) []string {
	var rows []string
	for line := range strings.Lines(table) {
		rows = append(rows, strings.Join(strings.Fields(line), " "))
	}
	return rows
}

func equalLines(a, b []string) bool { return strings.Join(a, "\n") == strings.Join(b, "\n") }
