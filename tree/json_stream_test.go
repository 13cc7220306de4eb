package tree

import (
	"bytes"
	"encoding/base64"
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// longestWrite records what it is given, and the longest single write.
type longestWrite struct {
	bytes.Buffer
	longest int
}

func (p *longestWrite) Write(piece []byte) (int, error) {
	p.longest = max(p.longest, len(piece))
	return p.Buffer.Write(piece)
}

func TestLongLeavesAreWrittenInPieces(t *testing.T) {
	characters := []string{"a", "\"", "\x00", "é", "€", "😀", "\x80", "\xf0\x9f"}
	for seed := range uint64(tier.Pick(4, 20)) {
		random := rand.New(rand.NewPCG(seed, 0))
		var built strings.Builder
		for built.Len() < 200_000 {
			built.WriteString(characters[random.IntN(len(characters))])
		}
		text := built.String()
		for want, value := range map[string]Value{
			string(appendQuoted(nil, text)): StringValue(text),
			`{"_":"` + bytesForm + `","` + bytesContent + `":"` + base64.StdEncoding.EncodeToString([]byte(text)) + `"}`: BytesValue([]byte(text)),
		} {
			var out longestWrite
			if _, err := value.WriteTo(&out); err != nil || out.String() != want || out.longest > 2*flushBytes {
				t.Errorf("seed %d, %v: error %v, equal output: %t, longest piece: %d bytes", seed, value.Kind(), err, out.String() == want, out.longest)
			}
		}
	}
}
