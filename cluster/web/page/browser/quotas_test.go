//go:build unix

package browser

import "testing"

func TestFullestMatchesOfAQuotaPatternAreListed(t *testing.T) {
	browser := openBrowser(t)
	url := openNode(t)
	put(t, url+"/v1/state/tenants", `{"acme":{"a":1},"<b>full</b>":{"a":1,"b":2},"big":{"a":1,"b":2,"c":3}}`)
	put(t, url+"/v1/quotas", `{"pattern":"tenants.*","items":2}`)
	put(t, url+"/v1/quotas", `{"pattern":"users.*","items":5}`)
	put(t, url+"/v1/quotas", `{"path":"tenants.big","items":10}`)

	v := openWindow(t, browser, url)
	v.awaitLive()
	v.await(`!document.querySelector('#quotas').hidden &&
		[...document.querySelectorAll('#quota-list tbody tr')].map((row) => [0, 1, 2, 5].map((i) => row.cells[i].textContent).join('|')).join(';') ===
		'tenants.big|its own|3 / 10|30%;tenants.<b>full</b>|tenants.* (2 matches)|2 / 2|100%;tenants.acme|tenants.* (2 matches)|1 / 2|50%;no matches|users.*|0 / 5|'`)
	picture(t, v, "quotas")
}
