package cli

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"example.com/gstate/internal/serve/nodeflags"
)

func TestFlagsAcceptTypedForms(t *testing.T) {
	for _, test := range []struct{ flag, text, want, problem string }{
		{"ttl", "1d12h", "36h0m0s", ""},
		{"ttl", "30", "", "needs a unit: write 30s"},
		{"bytes", "4096", "4096", ""},
		{"bytes", "0x10", "16", ""},
		{"bytes", "64MB", "64000000", ""},
		{"bytes", "64 mib", "67108864", ""},
		{"bytes", "1.5GB", "1500000000", ""},
		{"bytes", "4.35KB", "4350", ""},
		{"bytes", "2Gi", "2147483648", ""},
		{"bytes", "100B", "100", ""},
		{"bytes", "1.5", "", "such as"},
		{"bytes", "1,5GB", "", "such as"},
		{"bytes", "-1MB", "", "such as"},
		{"bytes", "16777216TiB", "", "less than 2^64"},
		{"addr", " a:1 , b:2,", "[a:1,b:2]", ""},
		{"addr", "a:1 b:2\n", "[a:1,b:2]", ""},
		{"http", "17012", ":17012", ""},
		{"http", "[::1]:80", "[::1]:80", ""},
		{"client", "Anna B, bert,", "[Anna B,bert]", ""},
		{"client", `"a,b",c`, `["a,b",c]`, ""},
		{"peers", "a = h:1, b=h:2,", "a=h:1,b=h:2", ""},
		{"peers", "a=h:1 b=h:2", "a=h:1,b=h:2", ""},
		{"peers", "my node=h:1", "my node=h:1", ""},
		{"peers", " , ", "", "want id=host:port"},
	} {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		flags.Duration("ttl", 0, "")
		flags.Uint64("bytes", 0, "`size`")
		flags.StringSlice("addr", nil, "")
		flags.StringSlice("client", nil, "`names`")
		flags.String("http", "", "`address`")
		flags.Var(new(nodeflags.PeerList), "peers", "")
		AcceptTypedForms(flags)
		if help := flags.FlagUsages(); strings.Contains(help, "default") {
			t.Fatalf("the help shows an empty default:\n%s", help)
		}
		err := flags.Set(test.flag, test.text)
		got := flags.Lookup(test.flag).Value.String()
		if (err != nil) != (test.problem != "") || err == nil && got != test.want || err != nil && !strings.Contains(err.Error(), test.problem) {
			t.Errorf("--%s %q = %s, %v; want %s%s", test.flag, test.text, got, err, test.want, test.problem)
		}
	}
}
