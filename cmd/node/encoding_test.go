package main

import (
	"encoding/binary"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf16"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

func inUTF16(order binary.ByteOrder, text string) string {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(data)
}

// putBody sends body to the node's handler, and returns the status and the response.
func putBody(node *clitest.Node, body string) (int, string) {
	response := httptest.NewRecorder()
	node.Handler.ServeHTTP(response, httptest.NewRequest(http.MethodPut, "/v1/state/http", strings.NewReader(body)))
	text, _ := io.ReadAll(response.Body)
	return response.Code, string(text)
}

func TestEveryReaderAcceptsWindowsEncodings(t *testing.T) {
	node := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", node.URL)
	for name, save := range map[string]func(string) string{
		"UTF-8 with a mark": func(text string) string { return "\ufeff" + text + "\r\n" },
		"UTF-16LE":          func(text string) string { return inUTF16(binary.LittleEndian, "\ufeff"+text+"\r\n") },
		"UTF-16BE":          func(text string) string { return inUTF16(binary.BigEndian, "\ufeff"+text) },
	} {
		t.Run(name, func(t *testing.T) {
			const value = `"größe 😀"`
			clitest.MustRun(t, "", "import", clitest.File(t, "settings.json", save(`{"import":`+value+`}`)))
			clitest.MustRun(t, save(value), "set", "set", "-")
			clitest.MustRun(t, "", "transaction", clitest.File(t, "settings.json", save(`{"then":[{"set":"transaction","value":`+value+`}]}`)))
			putBody(node, save(value))
			for _, key := range []string{"import", "set", "transaction", "http"} {
				if item, ok := node.Tree().Get(tree.Path{key}); !ok || item.Value().String() != value {
					t.Errorf("%s did not store %s", key, value)
				}
			}
			clitest.Run(t.Context(), "", "run", "--config", clitest.File(t, "settings.json", save(`{"id":"a"}`))).Check(t, cli.ExitUsage, "", "--data is required")
			if _, err := policy.Parse([]byte(save(`{"ops":{"certificate":"ops"}}`))); err != nil {
				t.Errorf("policy: %v", err)
			}
			if token, err := cli.ReadToken(clitest.File(t, "settings.json", save("secret"))); token != "secret" {
				t.Errorf("token %q, %v", token, err)
			}
		})
	}
}

func TestBodyErrorsAndLimitsHoldInEveryEncoding(t *testing.T) {
	node := clitest.OpenNode(t, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
	for _, test := range []struct {
		body   string
		status int
		want   string
	}{
		{"{\n\"gr\xf6\xdfe\": 1}", 400, "line 2, column 4: byte 0xF6 is not UTF-8"},
		{inUTF16(binary.LittleEndian, "\ufeff{\r\n\"ä\": oops}"), 400, "line 2, column 6: "},
		{inUTF16(binary.LittleEndian, `{"ä": 1}`), 400, "UTF-16 without a byte order mark"},
		// One byte of U+4E22 is a quote, and one of U+4E2C is a comma.
		{inUTF16(binary.LittleEndian, "\ufeff[\"\u4e22\""+strings.Repeat(",1", 200_000)+"]"), 413, "JSON values"},
		{inUTF16(binary.LittleEndian, "\ufeff\"\u4e22"+strings.Repeat("\u4e2c", 200_000)+"\""), 200, "revision"},
	} {
		if status, text := putBody(node, test.body); status != test.status || !strings.Contains(text, test.want) {
			t.Errorf("%.30q: got %d %s, want %d %s", test.body, status, text, test.status, test.want)
		}
	}
}
