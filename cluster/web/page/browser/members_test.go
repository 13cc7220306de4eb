package browser

import (
	"fmt"
	"testing"
)

func TestMembersShowAddressAndVersion(t *testing.T) {
	v := open(t, openBrowser(t), openDemo(t))
	const cells = `[...document.querySelectorAll('#members td[data-name="%s"]')].map((cell) => cell.innerText)`
	v.await(`new Set(` + fmt.Sprintf(cells, "Address") + `.filter((text) => /^127\.0\.0\.1:\d+$/.test(text))).size === 3`)
	v.await(fmt.Sprintf(cells, "Version") + `.filter((text) => /^\S+, level \d+$/.test(text)).length === 3`)
}
