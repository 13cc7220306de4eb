package protocol

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"

	"example.com/gstate/tree"
)

// These tests matter on a 32-bit platform, whose members must reject the same commands as 64-bit
// members do. .ci/platforms runs them there.

func TestEstimateDoesNotWrapAt32Bits(t *testing.T) {
	// Each of the nested arrays claims as many elements as there are bytes after the last.
	const depth, claimed = 16, 2 << 20
	body := []byte{0, 1, byte(OpSet), 0} // no conditions, and one operation on the root
	arrayTag := tree.Internals.AppendValue(nil, tree.ArrayValue())[0]
	for range depth {
		body = binary.AppendUvarint(append(body, arrayTag), claimed)
	}
	estimated := estimateBody(append(body, bytes.Repeat([]byte{0xff}, claimed)...))
	const least = depth * claimed * ItemCost
	if estimated.Cost < least || int64(estimated.growth.Values) < min(least, math.MaxInt) {
		t.Errorf("the estimate is %+v, want at least %d", estimated, int64(least))
	}
}
