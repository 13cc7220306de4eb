package policy_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/web/policy"
)

// hashes replaces OLD and NEW with the hashes of the tokens "old" and "new".
var hashes = strings.NewReplacer("OLD", policy.SumOf("old").String(), "NEW", policy.SumOf("new").String(), "ZERO", policy.Sum{}.String()).Replace

func TestTokenLists(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": {"token": ["OLD", "NEW"]}}`:                                   "[old new]",
		"a: {token: [OLD, NEW]}":                                             "[old new]",
		"a:\r\n  token:\r\n  - OLD # until May\r\n  - NEW":                   "[old new]",
		"a: {token: [NEW, NEW]}":                                             "[new]",
		"a: {token: []}\nb: {token: []}":                                     "[]",
		"a: {token: ZERO, certificate: a}\nb: {token: ZERO, certificate: b}": "[]",
		"a: {token: [OLD, NEW]}\nb: {token: NEW}":                            `line 2: "b": same token`,
		"a: {token: NEW}\nb: {token: [OLD, NEW]}":                            `line 2: "b": same token`,
		"a:\n  token:\n  - OLD\n  - " + token:                                `line 4: "a": "token": expected sha256:`,
		"a: {token: [[OLD]]}":                                                "expected a non-empty string",
		`{"a": {"token": ["OLD"`:                                             "unexpected EOF",
		`{"a": {"token": ["OLD",]}}`:                                         "invalid character",
	} {
		p, err := policy.Parse([]byte(hashes(text)))
		got := fmt.Sprint(err)
		if err == nil {
			var accepted []string
			for _, token := range []string{"old", "new", "other", ""} {
				if _, err := p.Authorize(withToken("Bearer " + token)); err == nil {
					accepted = append(accepted, token)
				}
			}
			got = fmt.Sprint(accepted)
		}
		if !strings.Contains(got, want) || strings.Contains(got, token) {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}

func (n limitedNode) setTokens(fields string) {
	write(n.t, n.file, hashes("batch: {may: {app: write}, token: "+fields+"}"), time.Unix(1, 0))
}

func TestTokensOfACallerShareItsKeysAndItsLimit(t *testing.T) {
	withLimit(t, "", func(t *testing.T, n limitedNode) {
		for _, step := range []struct {
			listed, token string
			status        int
		}{{"OLD", "old", 200}, {"[OLD, NEW]", "new", 200}, {"[OLD, NEW]", "old", 200}, {"NEW", "old", 401}, {"NEW", "new", 429}} {
			n.setTokens(step.listed + ", rate: 3/h")
			// Only its key lets this conditional write succeed a second time.
			w, r := httptest.NewRecorder(), httptest.NewRequest("PUT", "/v1/state/app/a", strings.NewReader("1"))
			r.Header.Set("If-None-Match", "*")
			r.Header.Set("Idempotency-Key", "k")
			r.Header.Set("Authorization", "Bearer "+step.token)
			if n.ServeHTTP(w, r); w.Code != step.status {
				t.Errorf("%+v: got %d %s", step, w.Code, w.Body)
			}
		}
	})
}

func TestRevocationEndsOnlyTheWatchesOfThatToken(t *testing.T) {
	withLimit(t, "", func(t *testing.T, n limitedNode) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		watch := func(token string) <-chan string {
			body := make(chan string, 1)
			go func() {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/v1/watch?path=app", nil)
				r.Header.Set("Authorization", "Bearer "+token)
				n.ServeHTTP(w, r)
				body <- w.Body.String()
			}()
			time.Sleep(time.Second)
			return body
		}
		n.setTokens("OLD")
		revoked := watch("old")
		n.setTokens("[OLD, NEW]")
		n.expect(200, "new", `PUT /v1/state/app/a "overlap"`)
		kept := watch("new")
		n.setTokens("NEW")
		n.expect(200, "new", `PUT /v1/state/app/a "later"`)
		if got := <-revoked; !strings.Contains(got, "overlap") || strings.Contains(got, "later") || !strings.Contains(got, "unauthenticated") {
			t.Errorf("with the old token: %s", got)
		}
		if got := <-kept; !strings.Contains(got, "later") || strings.Contains(got, "unauthenticated") {
			t.Errorf("with the new token: %s", got)
		}
	})
}

func TestPolicyWithTheSameSizeAndTimeIsReloaded(t *testing.T) {
	path, reports := filepath.Join(t.TempDir(), "policy"), 0
	write(t, path, hashes("a: {token: OLD}"), time.Unix(1, 0))
	file, err := policy.OpenFile(path, func(error) { reports++ })
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		text, token string
		reports     int
	}{{"missing", "old", 1}, {"a: {token: OLD}", "old", 1}, {"", "old", 2}, {"a: {token: NEW}", "new", 2}, {"a: {token: OLD}", "old", 2}} {
		write(t, path, hashes(step.text), time.Unix(1, 0))
		if step.text == "missing" {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := file.Authorize(withToken("Bearer " + step.token)); err != nil || reports != step.reports {
			t.Errorf("step %d: %v, %d reports", i, err, reports)
		}
	}
}
