//go:build unix

package browser

import (
	"fmt"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// records is the number of records in a large collection.
const records = 100_000

// embedWith opens a single-node cluster whose root has the given children.
func embedWith(t *testing.T, children map[string]any) *cluster.Node {
	node := embed(t, cluster.Config{ID: "a", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "a", Address: "127.0.0.1:0"}}})
	must(node.Set(t.Context(), tree.Path{}, children))
	return node
}

// addUsers writes the large collection "users", whose keys are u000000 to u099999.
func addUsers(t *testing.T, node *cluster.Node) {
	const batch = 20_000 // keeps each command below the size limit
	for first := 0; first < records; first += batch {
		users := map[string]any{}
		for n := first; n < first+batch; n++ {
			users[fmt.Sprintf("u%06d", n)] = map[string]any{"name": fmt.Sprint("User ", n), "age": n % 90}
		}
		must(node.Set(t.Context(), tree.Path{"users"}, users))
	}
}

// stored returns the item at a path, which must exist.
func stored(t *testing.T, node *cluster.Node, path ...string) tree.Item {
	t.Helper()
	item, ok := node.Tree().Get(path)
	if !ok {
		t.Fatalf("%q does not exist", path)
	}
	return item
}

// wantStored compares the item at a path with a JSON text.
func wantStored(t *testing.T, node *cluster.Node, want string, path ...string) {
	t.Helper()
	if got := string(must(stored(t, node, path...).Value().MarshalJSON())); got != want {
		t.Errorf("%q is %s, want %s", path, got, want)
	}
}

// jump goes to a path through the search box, and waits until the item panel has loaded it.
func (v *view) jump(path string) {
	v.Helper()
	v.fill("#search input", path+"\n")
	v.await(fmt.Sprintf(`location.hash === '#path=%s' && document.querySelector('#item pre').textContent !== ''`, path))
}

// settle waits until the page has rendered a few frames in a row without a request for children in progress. It needs countRequests.
func (v *view) settle() {
	v.Helper()
	v.run(`{
		window.quiet = 0;
		const frame = () => { quiet = listing ? 0 : quiet + 1; if (quiet < 10) requestAnimationFrame(frame); };
		frame();
	}`)
	v.await(`quiet >= 10`)
}

// countRequests makes the page record the URL of each request in "requests", and count its pending listings in "listing".
// While "held" is a promise, the responses of the listings that have been sent wait for it.
func (v *view) countRequests() {
	v.Helper()
	v.run(`{
		const original = fetch;
		Object.assign(window, { requests: [], listing: 0, held: undefined });
		window.fetch = async (url, options) => {
			requests.push(url);
			if (!url.includes('v1/children')) return original(url, options);
			const gate = held;
			listing++;
			try {
				const response = await original(url, options);
				await response.clone().text();
				await gate;
				return response;
			} finally {
				listing--;
			}
		};
	}`)
}
