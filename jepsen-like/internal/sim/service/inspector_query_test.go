package service

import (
	"fmt"
	"math"
	"testing"
)

func TestGoValueKeepsEveryInteger(t *testing.T) {
	for _, first := range []int64{-1, math.MaxInt32 - 1, 1 << 53, math.MaxInt64 - 2} {
		for offset := range int64(3) {
			want := first + offset
			got := goValue(want)
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%d becomes the %T %v", want, got, got)
			}
		}
	}
}
