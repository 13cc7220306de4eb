package tree

import (
	"bytes"
	"fmt"
	"testing"
)

func TestDecodeAllocatesNothingForTheNumbersOfPackedRecords(t *testing.T) {
	const records = 200
	allocations := func(fields int) float64 {
		edit := New().Edit()
		for i := range records * fields {
			if err := edit.Set(Path{fmt.Sprint("record", i/fields), fmt.Sprint("field", i%fields)}, IntValue(int64(i))); err != nil {
				t.Fatal(err)
			}
		}
		edit.Commit()
		var encoded bytes.Buffer
		if err := edit.Tree().Encode(&encoded); err != nil {
			t.Fatal(err)
		}
		return testing.AllocsPerRun(1, func() {
			if _, err := Decode(bytes.NewReader(encoded.Bytes())); err != nil {
				t.Fatal(err)
			}
		})
	}
	if narrow, wide := allocations(2), allocations(12); wide >= narrow+records {
		t.Errorf("%v allocations with 12 fields, and %v with 2", wide, narrow)
	}
}
