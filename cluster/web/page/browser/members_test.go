//go:build unix

package browser

import (
	"fmt"
	"testing"
)

func TestZonesAreShownOnlyIfThereAreAny(t *testing.T) {
	browser := openBrowser(t)
	v := openWindow(t, browser, openNode(t))
	v.awaitLive()
	v.await(`[...document.querySelectorAll('#members [data-name="Zone"]')].map((cell) => cell.offsetWidth).join() === '0,0'`)
	v = openWindow(t, browser, openNode(t, "--zone", "west"))
	v.see(`#members td[data-name="Zone"]`, "west")
	v.see("#where", "zone west")
	v.awaitBanner("critical zone", "The loss of zone west would lose the quorum", "three or more zones")
	picture(t, v, "critical-zone")
}

func TestMembersShowAddressAndVersion(t *testing.T) {
	v := open(t, openBrowser(t), openDemo(t))
	const cells = `[...document.querySelectorAll('#members td[data-name="%s"]')].map((cell) => cell.innerText)`
	v.await(`new Set(` + fmt.Sprintf(cells, "Address") + `.filter((text) => /^127\.0\.0\.1:\d+$/.test(text))).size === 3`)
	v.await(fmt.Sprintf(cells, "Version") + `.filter((text) => /^\S+, level \d+$/.test(text)).length === 3`)
}
