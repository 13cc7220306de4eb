package protocol

import (
	"fmt"
	"testing"

	"example.com/gstate/tree"
)

func BenchmarkCommand(b *testing.B) {
	operations := []Operation{{Kind: OpSet, Path: tree.Path{"group1", "item1"}, Value: tree.StringValue(fmt.Sprintf("%0128d", 1))}}
	body, err := EncodeBody(Transaction{Operations: operations})
	if err != nil {
		b.Fatal(err)
	}
	header := Header{Session: 1 << 20, Sequence: 1 << 20, Floor: 1 << 20}
	command := AppendCommand(nil, KindApply, header, body)
	b.Run("encode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			body, _ := EncodeBody(Transaction{Operations: operations})
			AppendCommand(nil, KindApply, header, body)
		}
	})
	b.Run("decode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := DecodeCommand(command); err != nil {
				b.Fatal(err)
			}
		}
	})
}
