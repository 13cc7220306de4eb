//go:build unix

package browser

import (
	"math"
	"testing"
)

// A JavaScript number would round each of these integers.
func TestIntegersKeepEveryDigit(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		const lowest, highest, odd = "-9223372036854775808", "9223372036854775807", "9007199254740993"
		node := embedWith(t, map[string]any{"ids": map[string]int64{"max": math.MaxInt64, "min": math.MinInt64, "n": 1}})
		v := open(serveWritable(t, node) + "#path=ids.max")
		v.see(`#tree [data-key="max"]`, highest)
		v.see(`#tree [data-key="min"]`, lowest)
		v.jump("ids")
		v.see("#item pre", highest, lowest)
		v.fill("#query input", "ids\n")
		v.see("#query pre", highest, lowest)

		v.expand("edit")
		v.run(`{ const area = document.querySelector('.edit textarea'); area.value = area.value.replace('"n": 1', '"n": ` + odd + `') }`)
		v.push(".edit", "Save")
		v.see(".edit .outcome", "Saved")
		wantStored(t, node, `{"max":`+highest+`,"min":`+lowest+`,"n":`+odd+`}`, "ids")
		v.see("#query pre", odd)

		v.expand("add")
		v.fill(".add input", "added")
		v.enter("add", "-"+odd)
		v.click(".add .main")
		v.see(".add .outcome", "Added")
		wantStored(t, node, "-"+odd, "ids", "added")
		v.said.check(t)
	})
}
