package web_test

import (
	"net/http"
	"testing"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestReadsHonorConditionalHeaders(t *testing.T) {
	both := func(match, noneMatch string) http.Header {
		return http.Header{"If-Match": {match}, "If-None-Match": {noneMatch}}
	}
	const users = "/v1/state/users" // its tag is "2", and the tree's revision is 3
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for _, test := range []struct {
			target string
			header http.Header
			status int
		}{
			{users, noneMatch(`"2"`), 304}, {users, noneMatch(`W/"2"`), 304}, {users, noneMatch(`"x,y", "1"`, `"2"`), 304},
			{users, noneMatch("*"), 304}, {users, noneMatch(`"1", "3"`), 200}, {users, noneMatch(`"x"`), 200},
			{users, noneMatch(""), 200}, {users, noneMatch(`"2`), 400},
			{users, match(`"2"`), 200}, {users, match(`"3"`), 200}, {users, match(`"1", W/"2", "99"`), 200}, {users, match("*"), 200},
			{users, match(`"1"`), 412}, {users, match(`"99"`), 412}, {users, match(`"x"`), 412},
			{users, both(`"1"`, `"2"`), 412}, {users, both(`"2"`, `"2"`), 304},
			{users, http.Header{"If-Modified-Since": {"Sat, 29 Oct 2094 19:43:31 GMT"}}, 200},
			{"/v1/state/x", match(`"2"`), 404}, {"/v1/state/x", noneMatch("*"), 404},
			{"/v1/status", match(`"3"`), 412}, {"/v1/status", match("*"), 200}, {"/v1/children", noneMatch(`"3"`), 200},
			{"/v1/backup", noneMatch("*"), 304}, {"/v1/watch?path=a", match(`"3"`), 412}, {"/v1/search", noneMatch("*"), 400},
		} {
			for _, method := range []string{"GET ", "HEAD "} {
				got := exchange{request: method + test.target, header: test.header}.perform(t, handler)
				if got.StatusCode != test.status {
					t.Errorf("%s%s with %v: status %d, want %d", method, test.target, test.header, got.StatusCode, test.status)
				}
				if body := readAll(t, got.Body); test.status == 304 && (body != "" || test.target == users && got.Header.Get("ETag") != `"2"`) {
					t.Errorf("%s%s with %v: 304 with header %v and body %q", method, test.target, test.header, got.Header, body)
				}
			}
		}
	})
}

func TestHeadOfAStreamReturnsOnlyItsHeader(t *testing.T) {
	handler := web.Handler(populated(t), web.Config{Authorize: policy.Everyone})
	for target, want := range map[string]string{"/v1/watch?path=users": "text/event-stream", "/v1/backup": "application/octet-stream"} {
		got := exchange{request: "HEAD " + target}.perform(t, handler)
		if body := readAll(t, got.Body); got.StatusCode != 200 || got.Header.Get("Content-Type") != want || body != "" {
			t.Errorf("%s: status %d, header %v, body %q", target, got.StatusCode, got.Header, body)
		}
	}
}
