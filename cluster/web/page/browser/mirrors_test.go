//go:build unix

package browser

import (
	"net"
	"testing"
)

func TestMirrorIsListedAndReportsItsStaleness(t *testing.T) {
	browser := openBrowser(t)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	free.Close()
	_, stopMember := startNode(t, "--peers", "a="+address, "--mirror-token", "secret")
	url, _ := runNode(t, "--mirror", "--id", "<b>web</b>", "--zone", "west", "--join", address, "--mirror-token", "secret")

	v := openWindow(t, browser, url)
	v.awaitLive()
	v.await(`document.querySelector('#where').textContent.includes('mirror of a')`)
	v.await(`/^a\s+1\s/.test(document.querySelector('#mirror-summary tbody').innerText) && !document.querySelector('#mirror-list td')`)
	v.click("#mirrors summary")
	v.await(`document.querySelector('#mirror-list tbody th')?.textContent === '<b>web</b>'`)
	v.await(`/Zone.*west/is.test(document.querySelector('#mirror-list').innerText)`)
	picture(t, v, "mirror")
	stopMember()
	v.awaitBanner("cut off", "reaches no ready member", " s old.", "Local reads")
	picture(t, v, "mirror-cut-off")
}
