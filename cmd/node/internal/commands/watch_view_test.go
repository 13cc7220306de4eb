package commands

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// resultEvent returns an event with the given result, or with none if result is empty.
func resultEvent(revision uint64, result string, gone ...api.Expiry) api.Event {
	return api.Event{Revision: revision, Result: json.RawMessage(result), Exists: result != "", Expired: gone}
}

// at returns the time that is the given number of seconds into a test.
func at(seconds int) time.Time { return time.Unix(1000, 0).Add(time.Duration(seconds) * time.Second) }

// seen renders a view as text.
func seen(v *liveView, width, height int, now time.Time) string {
	var text strings.Builder
	for _, r := range v.Rows(width, height, now) {
		text.WriteString(r.Text + "\n")
	}
	return text.String()
}

func TestLiveViewMarksWhatHasChanged(t *testing.T) {
	v := &liveView{subject: "users"}
	for _, step := range []struct {
		name  string
		event api.Event
		want  string
	}{
		{"the first result", resultEvent(3, `{"anna":{"age":41,"tags":["a","b"]},"bert":{"age":7.0}}`), `
users: revision 3, unchanged for 2s, from http://n
  anna:
    age: 41
    tags:
      - "a"
      - "b"
  bert:
    age: 7.0
`},
		{"changes at three places", resultEvent(5, `{"anna":{"age":42,"tags":["b"]},"carl":{},"bert":{"age":7.0}}`), `
users: revision 5, unchanged for 2s, from http://n
  anna:
-   age: 41
+   age: 42
    tags:
-     - "a"
      - "b"
  bert:
    age: 7.0
+ carl: {}
`},
		{"one that went by itself", resultEvent(6, `{"anna":{"age":42,"tags":["b"]},"bert":{"age":7.0}}`, api.Expiry{Path: "users.carl", Revision: 6, Reason: "lease"}), `
users: revision 6, unchanged for 2s, from http://n
! users.carl: lease expired
  anna:
    age: 42
    tags:
      - "b"
  bert:
    age: 7.0
- carl: {}
`},
		{"nothing any more", resultEvent(7, ``), `
users: revision 7, unchanged for 2s, from http://n
- anna:
-   age: 42
-   tags:
-     - "b"
- bert:
-   age: 7.0
+ (nothing)
`},
	} {
		v.node = "http://n"
		v.update(step.event, at(10))
		if got := "\n" + seen(v, 80, 24, at(12)); got != step.want {
			t.Errorf("%s: got %s\nwant %s", step.name, got, step.want)
		}
	}
}

func TestLiveViewReportsWhyTheResultHasChanged(t *testing.T) {
	v := &liveView{subject: "a"}
	for _, step := range []struct{ data, want string }{
		{`{"revision":3,"result":1}`, "a: revision 3, unchanged"},
		{`{"revision":4,"result":2,"reasons":["write"]}`, "a: revision 4 (write), unchanged"},
		{`{"revision":7,"result":3,"reasons":["lease","transaction"]}`, "a: revision 7 (lease, transaction), unchanged"},
		{`{"revision":9,"result":4,"reset":true}`, "a: revision 9 (changes may have been missed), unchanged"},
		{`{"revision":10,"result":5}`, "a: revision 10, unchanged"},
	} {
		event := api.Event{Exists: true}
		err := json.Unmarshal([]byte(step.data), &event)
		if err != nil {
			t.Fatal(err)
		}
		v.update(event, at(0))
		if got := seen(v, 80, 24, at(0)); !strings.HasPrefix(got, step.want) {
			t.Errorf("got %s\nwant %s", got, step.want)
		}
	}
}

func TestLiveViewFitsIntoTheTerminal(t *testing.T) {
	v := &liveView{}
	v.update(resultEvent(1, `{"a":1,"b":2,"c":3,"d":4,"e":5}`), at(0))
	v.update(resultEvent(2, `{"a":1,"b":2,"c":3,"d":9,"long":"`+strings.Repeat("x", 50)+`"}`, api.Expiry{Path: "a", Revision: 2, Reason: "lease"}, api.Expiry{Path: "b", Revision: 2, Reason: "keeper"},
		api.Expiry{Path: "c", Revision: 2, Reason: "session"}, api.Expiry{Path: "d", Revision: 2, Reason: "other"}), at(0))
	for _, test := range []struct {
		width, height int
		want          string
	}{
		{35, 24, `
the root: revision 2, unchanged fo…
! a: lease expired
! b: owner was removed
! and 2 more removed
  a: 1
  b: 2
  c: 3
- d: 4
- e: 5
+ d: 9
+ long: "xxxxxxxxxxxxxxxxxxxxxxxxx…
`},
		{60, 8, `
the root: revision 2, unchanged for 1m0s, from no node
! a: lease expired
! b: owner was removed
! and 2 more removed
  a: 1
  b: 2
  c: 3
  … 4 more lines, 4 of them changed
`},
		{12, 2, "\nthe root: r…\n! a: lease …\n"},
		{1, 1, "\n…\n"},
		{0, 0, "\n…\n"},
		{-1, -5, "\n…\n"},
	} {
		if got := "\n" + seen(v, test.width, test.height, at(60)); got != test.want {
			t.Errorf("%d columns, %d rows: got %s\nwant %s", test.width, test.height, got, test.want)
		}
	}
}

func TestLiveViewWithoutAResultReportsIt(t *testing.T) {
	v := &liveView{subject: "a.b"}
	if got := seen(v, 80, 24, at(0)); got != "a.b: waiting for the first result, from no node\n" {
		t.Error(got)
	}
}

func TestOutlineOfValues(t *testing.T) {
	for result, want := range map[string]string{
		``:                                  "(nothing)",
		`null`:                              "null",
		`{}`:                                "{}",
		`9007199254740993`:                  "9007199254740993",
		`[[1,[]],{"a":1,"b":[2]},"x"]`:      "- - 1\n  - []\n- a: 1\n  b:\n    - 2\n- \"x\"",
		`{"10":1,"9":2,"a.b":3}`:            "9: 2\n10: 1\n\"a.b\": 3",
		`{"_":"$bytes","base64":"AP8="}`:    `{"_":"$bytes","base64":"AP8="}`,
		`{"_":1,"a":2}`:                     "{\n  \"_\": 1,\n  \"a\": 2\n}",
		`{"text":"two\nlines \u009b2J, é"}`: "text: \"two\\u000alines \u009b2J, é\"",
	} {
		if got := strings.Join(outline(resultEvent(1, result)), "\n"); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", result, got, want)
		}
	}
}

func TestTextFromElsewhereDoesNotSteerTheTerminal(t *testing.T) {
	if got, want := term.FitToWidth("a\x1b[2J\u009b\u202eé漢\xff", 80), `a\u001b[2J\u009b\u202eé漢`+"\ufffd"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestLineDiffReproducesBothInputs checks that both inputs can be rebuilt from a diff.
func TestLineDiffReproducesBothInputs(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 1))
		lines := func() (made []string) {
			for range random.IntN(300) {
				made = append(made, fmt.Sprint(random.IntN(2+int(seed))))
			}
			return made
		}
		before, now := lines(), lines()
		var wereThere, areThere []string
		for _, r := range compareLines(before, now) {
			if r.Kind != term.RowNew {
				wereThere = append(wereThere, r.Text)
			}
			if r.Kind != term.RowRemoved {
				areThere = append(areThere, r.Text)
			}
		}
		if !slices.Equal(wereThere, before) || !slices.Equal(areThere, now) {
			t.Fatalf("seed %d:\nbefore %q\n   got %q\nnow    %q\n   got %q", seed, before, wereThere, now, areThere)
		}
	}
}

// FuzzLiveView checks that no results make the view panic, and that its rows
// stay within the terminal.
func FuzzLiveView(f *testing.F) {
	f.Add(`{"a":[1,{"b":2}]}`, `{"a":[{"b":3}],"c":"\u009b"}`, 20, 5)
	f.Add(``, `{`, 0, -1)
	f.Fuzz(func(t *testing.T, before, now string, width, height int) {
		v := &liveView{}
		v.update(resultEvent(1, before), at(0))
		v.update(resultEvent(2, now, api.Expiry{Path: before, Reason: now}), at(1))
		rows := v.Rows(width, height, at(2))
		if len(rows) > max(height, 1) {
			t.Errorf("%d rows in a terminal of %d", len(rows), height)
		}
		for _, r := range rows {
			if n := len([]rune(r.Text)); n > max(width, 1) || strings.ContainsFunc(r.Text, func(c rune) bool { return c < ' ' }) {
				t.Errorf("row %q of %d columns in a terminal of %d", r.Text, n, width)
			}
		}
	})
}

// BenchmarkLiveView updates a view of 1,000 items of which one changes.
func BenchmarkLiveView(b *testing.B) {
	items := make(map[string]tree.Value)
	for i := range 1000 {
		items[fmt.Sprint("item-", i)] = tree.ObjectValue(map[string]tree.Value{"count": tree.IntValue(int64(i)), "state": tree.StringValue("on")})
	}
	one := tree.ObjectValue(items).String()
	items["item-500"] = tree.ObjectValue(nil)
	other := tree.ObjectValue(items).String()
	v := &liveView{}
	for b.Loop() {
		v.update(resultEvent(1, one), at(0))
		v.Rows(80, 24, at(0))
		one, other = other, one
	}
}

// drawnIn returns a screen of the given size, and a buffer that records its output.
func drawnIn(width, height int) (*term.Screen, *bytes.Buffer) {
	var out bytes.Buffer
	return &term.Screen{Out: &out, Size: func() (int, int) { return width, height }}, &out
}

func TestScreenDrawsInPlace(t *testing.T) {
	s, out := drawnIn(20, 10)
	v := &liveView{subject: "a"}
	v.update(resultEvent(1, `{"b":1,"c":2}`), at(0))
	steps := []struct {
		name, want string
		before     func()
	}{
		{"below what stands there", "\x1b[Ka: revision 1, unch…\n\x1b[K  b: 1\n\x1b[K  c: 2\n\x1b[J", func() {}},
		{"over the view before", "\r\x1b[3A\x1b[Ka: revision 2, unch…\n\x1b[K  b: 1\n\x1b[K- c: 2\n\x1b[J",
			func() { v.update(resultEvent(2, `{"b":1}`), at(0)) }},
		{"from the top in a terminal of another size", "\x1b[H\x1b[2J\x1b[Ka: revis…\n\x1b[K  … 2 mo…\n\x1b[J",
			func() { s.Size = func() (int, int) { return 9, 3 } }},
		{"in colours", "\r\x1b[2A\x1b[K\x1b[1ma: revis…\x1b[m\n\x1b[K\x1b[2m  … 2 mo…\x1b[m\n\x1b[J", func() { s.Colored = true }},
	}
	for _, step := range steps {
		out.Reset()
		step.before()
		if err := s.Draw(v, at(0)); err != nil || out.String() != step.want {
			t.Errorf("%s: error %v, got\n%q, want\n%q", step.name, err, out, step.want)
		}
	}
}

// The view must update the elapsed time while nothing changes, and show a lost connection.
func TestLiveViewShowsTimeAndNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		nodes, _ := client.New(client.Config{Addresses: []string{"n"}, Timeout: time.Second, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
			if r.Header.Get("Last-Event-ID") != "" {
				<-r.Context().Done() // the node no longer responds
				return nil, context.Cause(r.Context())
			}
			return &http.Response{StatusCode: http.StatusOK, Body: reader}, nil
		})})
		go func() {
			time.Sleep(500 * time.Millisecond)
			io.WriteString(writer, "data: {\"revision\":1,\"result\":1}\n\n")
			time.Sleep(2 * time.Second)
			writer.Close()
		}()
		terminal, out := drawnIn(term.DefaultWidth, term.DefaultHeight)
		shown := &live{screen: terminal, view: liveView{subject: "a"}}
		watch := func(ctx context.Context, options ...client.Option) iter.Seq2[api.Event, error] {
			return nodes.Watch(ctx, tree.Path{"a"}, options...)
		}
		if err := shown.follow(t.Context(), watch); cli.OutcomeOf(err).Code != cli.ExitUnavailable {
			t.Errorf("the watch ended with %v", err)
		}
		text := out.String()
		for _, want := range []string{
			"waiting for the first result", "unchanged for 0s, from http://n", "unchanged for 1s, from http://n", "unchanged for 2s, from no node",
		} {
			_, rest, found := strings.Cut(text, want)
			if !found {
				t.Fatalf("%q is missing in %q", want, text)
			}
			text = rest
		}
		if !strings.HasSuffix(text, term.WrapOn+term.ShowCursor) {
			t.Errorf("the terminal is left with %q", text)
		}
	})
}

func TestTreeLinesFitANarrowTerminal(t *testing.T) {
	var out strings.Builder
	narrow, _ := drawnIn(12, 9)
	d := treePrinter{out: bufio.NewWriter(&out), screen: narrow}
	d.line("├── ", term.Row{Kind: term.RowSame, Text: "name: \"Anna\""})
	if d.out.Flush(); out.String() != "├── name: \"…\n" {
		t.Errorf("in 12 columns: %q", out.String())
	}
}
