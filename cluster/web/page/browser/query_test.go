//go:build unix

package browser

import (
	"fmt"
	"testing"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// queriesSent is an expression for the number of queries that the page has sent. It needs countRequests.
const queriesSent = `requests.filter((url) => url.includes('v1/watch?text=')).length`

func TestQueryShowsALargeResult(t *testing.T) {
	node := embedWith(t, map[string]any{"motd": "one\ntwo"})
	addUsers(t, node)
	v := openWindow(t, openBrowser(t), serve(t, node, web.Config{Authorize: policy.Local}, page.Config{}))
	v.awaitLive()
	v.countRequests()
	v.fill("#query input", "users[] {name}\n")
	v.see("#query .note", "Revision")
	const result = `document.querySelector('#query pre')`
	v.await(fmt.Sprintf(`Object.keys(JSON.parse(%s.textContent)).length === %d`, result, records))

	v.run(`void (` + result + `.scrollTop = 1e9)`)
	must(node.Set(t.Context(), tree.Path{"users", "u099999", "name"}, "<b>Zoe</b>"))
	v.see("#query mark", "<b>Zoe</b>")
	v.awaitCount("#query mark", 1)
	v.await(`((mark, box) => mark.top >= box.top && mark.bottom <= box.bottom)(document.querySelector('#query mark').getBoundingClientRect(), ` + result + `.getBoundingClientRect())`)
	v.await(queriesSent + ` === 1`)
	v.run(`window.middle = ` + result + `.children[700]; middle.scrollIntoView(); window.probe = middle.appendChild(document.createElement('span'))`)
	v.await(`probe.checkVisibility({ contentVisibilityAuto: true })`)
	picture(t, v, "query-large")

	// A copy of a result that spans several blocks has the same lines.
	v.fill("#query input", "users[limit 200] {name}\n")
	v.await(`Object.keys(JSON.parse(` + result + `.textContent || '[]')).length === 200`)
	v.run(`getSelection().selectAllChildren(` + result + `)`)
	v.await(`getSelection().toString().trimEnd() === ` + result + `.textContent`)

	v.fill("#query input", "motd\n")
	v.await(result + `.textContent === 'one\ntwo'`)
	v.said.check(t)
}

func TestQueryOutlastsATemporaryRefusal(t *testing.T) {
	node := embedWith(t, map[string]any{"motd": "hello"})
	url, browser := serveWritable(t, node), openBrowser(t)
	for _, body := range []string{"a proxy's page", `{"code":"busy"}`, `{"status":503,"code":"not_ready"}`, `{"status":503,"code":"closed"}`, `{"status":503,"code":"timeout"}`} {
		v := openWindow(t, browser, url)
		v.awaitLive()
		v.run(fmt.Sprintf(`{
			const real = fetch;
			window.fetch = (url, options) => {
				if (window.refused || !url.includes('v1/watch?text=')) return real(url, options);
				window.refused = true;
				return Promise.resolve(new Response(%q, { status: 503 }));
			};
		}`, body))
		v.fill("#query input", "motd\n")
		v.see("#query pre", "hello")
		v.await(`window.refused === true`)
	}
}

func TestQueryThatCannotBeShownIsNotSentAgain(t *testing.T) {
	node := embedWith(t, map[string]any{"poison": "too much", "fine": 7})
	url, browser := serveWritable(t, node), openBrowser(t)
	for _, step := range []string{"parse", "stringify"} {
		v := openWindow(t, browser, url)
		v.see("#item pre", "fine")
		v.countRequests()
		// The pause before a reconnection is skipped, so that a repeated query is sent at once.
		v.run(fmt.Sprintf(`{
			const [original, later] = [JSON.%[1]s, setTimeout];
			JSON.%[1]s = (input, ...rest) => {
				if (String(input).includes('too much')) throw new TypeError('out of room');
				return original(input, ...rest);
			};
			Math.random = () => 0.125;
			window.setTimeout = (work, time) => later(work, time === 625 ? 0 : time);
		}`, step))
		v.fill("#query input", "poison\n")
		v.see("#query .note", "out of room")
		v.settle()
		if sent := v.text(`String(` + queriesSent + `)`); sent != "1" {
			t.Errorf("JSON.%s fails: the query was sent %s times", step, sent)
		}
		v.fill("#query input", "fine\n")
		v.see("#query pre", "7")
	}
}
