package web

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestFeedScriptIsServedAsAModuleAndRevalidated(t *testing.T) {
	request := func(method, etag string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, "/any/path", nil)
		r.Header.Set("If-None-Match", etag)
		FeedScript().ServeHTTP(w, r)
		return w
	}
	first := request(http.MethodGet, `"old"`)
	if first.Body.String() != feedScript || !strings.HasPrefix(first.Header().Get("Content-Type"), "text/javascript") || first.Header().Get("Cache-Control") != "no-cache" {
		t.Errorf("status %d, %d bytes, header %v", first.Code, first.Body.Len(), first.Header())
	}
	for method, want := range map[string]int{http.MethodGet: 304, http.MethodHead: 304, http.MethodPost: 405} {
		got := request(method, first.Header().Get("ETag")).Code
		if got != want {
			t.Errorf("%s: status %d, want %d", method, got, want)
		}
	}
}

// awkwardJSON returns a small value, so that successive ones have parts in common.
func awkwardJSON(random *rand.Rand, depth int) string {
	leaves := []string{`null`, `1`, `"é\"\\\u2028:12345678901234567"`, `9007199254740993`, `-9223372036854775808`, `1.5e300`, `{"_":"$bytes","base64":"aGk="}`}
	var parts []string
	switch kind := random.IntN(5); {
	case depth == 0 || kind == 0:
		return leaves[random.IntN(len(leaves))]
	case kind < 3:
		for range random.IntN(5) {
			parts = append(parts, awkwardJSON(random, depth-1))
		}
		return "[" + strings.Join(parts, ",") + "]"
	}
	for _, key := range []string{"__proto__", "constructor", "a/b~1", "", "10", "2", "length"} {
		if random.IntN(2) == 0 {
			parts = append(parts, fmt.Sprintf("%q:%s", key, awkwardJSON(random, depth-1)))
		}
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// TestFeedScriptInNodeJS runs testdata/live_test.mjs, with a series of results and the feed's own patches between them.
func TestFeedScriptInNodeJS(t *testing.T) {
	tier.Long(t)
	version, _ := exec.Command("node", "--version").Output()
	var major int
	_, _ = fmt.Sscanf(string(version), "v%d", &major)
	if major < 26 {
		t.Skip("needs Node.js 26")
	}
	var series []map[string]string
	var before tree.Value
	random := rand.New(rand.NewPCG(1, 0))
	for range 1000 {
		var now tree.Value
		err := json.Unmarshal([]byte(awkwardJSON(random, 3)), &now)
		if err != nil {
			t.Fatal(err)
		}
		var steps strings.Builder
		err = jsonwrite.Content(func(j *jsonwrite.Writer) { eventframe.WriteSteps(j, eventframe.Patch(before, now)) }).Stream(&steps)
		if err != nil {
			t.Fatal(err)
		}
		series, before = append(series, map[string]string{"result": now.String(), "patch": steps.String()}), now
	}
	dir := t.TempDir()
	text, _ := json.Marshal(series)
	for name, data := range map[string][]byte{"live.mjs": []byte(feedScript), "series.json": text} {
		err := os.WriteFile(filepath.Join(dir, name), data, 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	output, err := exec.CommandContext(t.Context(), "node", "testdata/live_test.mjs", dir).CombinedOutput()
	if err != nil {
		t.Errorf("%v:\n%s", err, output)
	}
}
