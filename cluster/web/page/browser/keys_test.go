//go:build unix

package browser

import (
	"encoding/json"
	"fmt"
	"testing"
)

// TestKeysOfAnyKindAreShownAndReached clicks on items whose keys and values are empty or look like
// markup, code or paths. Each click must open the right item.
func TestKeysOfAnyKindAreShownAndReached(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		url := openNode(t)
		keys := []string{"", " ", "a.b", `"`, `\`, "*", "__proto__", "constructor", "<img src=x onerror=document.title=1>", "x\ny", "\u202egnp.exe", "a/b?c#d&e=f+%41", "😀", "0"}
		items := map[string]any{}
		for n, key := range keys {
			items[key] = map[string]any{"n": n, key: "</pre><script>document.title=2</script>"}
		}
		value, err := json.Marshal(map[string]any{"odd": items, "large": 9007199254740993, "whole": json.RawMessage("1.0")})
		if err != nil {
			t.Fatal(err)
		}
		set(t, url, string(value))
		v := open(url)
		v.fill("#search input", "odd\n")
		v.await(`document.querySelector('#item nav').textContent === 'rootodd'`)
		v.run(`document.querySelector('[data-key="odd"] .toggle').click()`)
		v.await(fmt.Sprintf(`document.querySelectorAll('[data-key="odd"] [data-key]').length === %d`, len(keys)))
		for n, key := range keys {
			quoted, _ := json.Marshal(key)
			v.run(fmt.Sprintf(`[...document.querySelectorAll('[data-key="odd"] [data-key]')].find((row) => row.dataset.key === %s).querySelector('.row').click()`, quoted))
			v.await(fmt.Sprintf(`/"n": %d\b/.test(document.querySelector('#item pre').textContent)`, n))
		}
		picture(t, v, "odd-keys")
		for path, want := range map[string]string{"large": "9007199254740993", "whole": "1.0"} {
			v.fill("#search input", path+"\n")
			v.await(`document.querySelector('#item pre').textContent === '` + want + `'`)
		}
		if title := v.text(`document.title`); title != "gstate · gstate" {
			t.Errorf("the title is %q", title)
		}
		v.said.check(t)
	})
}
