package overload

import (
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

func get(target string) request        { return request{method: "GET", target: target} }
func post(target, body string) request { return request{method: "POST", target: target, body: body} }
func remove(path string) request       { return request{method: "DELETE", target: "/v1/state/" + path} }
func couch(req request) request        { req.couch = true; return req }
func text(size int) string             { return `"` + strings.Repeat("x", size) + `"` }
func repeat(n int, s string) string    { return strings.Repeat(s+",", n-1) + s }

// put merges body into the item at path, unless the parameters in path say otherwise.
func put(path, body string) request {
	switch {
	case !strings.Contains(path, "?"):
		path += "?merge=true"
	case !strings.Contains(path, "merge=") && !strings.Contains(path, "replace="):
		path += "&merge=true"
	}
	return request{method: "PUT", target: "/v1/state/" + path, body: body}
}

func transaction(operations string) request {
	return post("/v1/transaction", `{"then":[`+operations+`]}`)
}

// numbered joins n copies of element with commas. In each, @ becomes a number, counted from first.
func numbered(first, n int, element string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(element, "@", fmt.Sprint(first+i))
	}
	return strings.Join(all, ",")
}

// parts returns n requests, built from their numbers.
func parts(n int, build func(i int) request) []request {
	all := make([]request, n)
	for i := range all {
		all[i] = build(i)
	}
	return all
}

// users returns the writes of 50,000 users, whose scores start with the given digit.
func users(digit string) []request {
	return parts(5, func(i int) request {
		return put("data/users", "{"+numbered(i*10_000, 10_000, `"u@":{"score":`+digit+`@}`)+"}")
	})
}

var initial = sync.OnceValue(func() (data struct{ set, users, large []request }) {
	large := text(1 << 20)
	data.set, data.users = []request{put("data/set", "["+numbered(0, 20_000, `"e@"`)+"]")}, users("1")
	data.large = parts(7, func(i int) request { return put(fmt.Sprint("data/large/", i), large) })
	return data
})

// dataset returns the writes of the items that the loads work on. Their size varies, so
// that some cycles leave most of the memory to the writers.
func dataset(random *rand.Rand) []request {
	data := initial()
	return slices.Concat(data.set, data.users[:pick(random, 1, 5, 5)], data.large[:pick(random, 1, 7)])
}

// zippedDocument returns a small CouchDB request that expands to n objects.
func zippedDocument(n int) request {
	var body strings.Builder
	zip := gzip.NewWriter(&body) // writes to a strings.Builder cannot fail
	_, _ = fmt.Fprintf(zip, `{"docs":[{"v":[%s]}]}`, repeat(n, "{}"))
	_ = zip.Close()
	return request{couch: true, method: "POST", target: "/couch/_bulk_docs", body: body.String(), header: http.Header{"Content-Encoding": {"gzip"}}}
}

// load is a pattern of valid requests that is expensive for a node.
type load struct {
	name string
	// writes marks a load that changes the state, and couch one that needs the CouchDB port.
	writes, couch bool
	run           func(c *client)
}

// anyOf returns a load that sends up to n of the requests at once.
func anyOf(n int, requests ...request) func(*client) {
	return func(c *client) { c.crowd(1+c.random.IntN(n), func() request { return pick(c.random, requests...) }) }
}

// stream returns a request for a stream that the client holds for a few seconds.
func (c *client) stream(format string, args ...any) request {
	req := get(fmt.Sprintf(format, args...))
	req.hold = time.Duration(500+c.random.IntN(4000)) * time.Millisecond
	return req
}

// past returns an earlier revision.
func (c *client) past() int64 {
	return max(1, c.run.revision.Load()-pick[int64](c.random, 1, 10, 30, 100, 300, 3000))
}

// page returns the text query for a random sorted page of the users.
func (c *client) page() string {
	order := pick(c.random, "-score", "-score", "score", fmt.Sprintf("f%d, score", c.random.IntN(1000)))
	return url.QueryEscape(fmt.Sprintf("data.users[order %s offset %d limit 20] {score}", order, c.random.IntN(50_000)))
}

// newLoads builds the large bodies once, and returns all loads.
func newLoads() []load {
	var (
		updates  = [][]request{initial().users, users("2")}
		numbers  = "[" + repeat(10_000, "1") + "]"
		subtree  = parts(30, func(i int) request { return put(fmt.Sprint("data/tree/", i), numbers) })
		keyOrder = `{"_":"$key","order":[` + repeat(5000, `"$key"`) + `]}`
		nulls    = request{method: "PATCH", target: "/v1/state/data/users", body: "{" + numbered(0, 4000, `"u@":null`) + "}",
			header: http.Header{"Content-Type": {"application/merge-patch+json"}}}
		hot       = transaction(repeat(100, `{"add":"data.hot","value":1}`))
		documents = `{"docs":[` + repeat(5000, `{"v":{"n":1}}`) + `]}`
		paths     = []string{"", "data", "data.users", "data.users.u7", "data.tree", "data.tree.0.7", "data.large", "data.hot", "full"}
	)
	// owned returns a load that creates the children of an item in n transactions, then removes the item.
	owned := func(name string, n, each int, operations string) load {
		batches := parts(n, func(i int) request { return transaction(numbered(i*each, each, operations)) })
		return load{name: name + " items", writes: true, run: func(c *client) {
			c.send(put("data/"+name, "{}"))
			c.send(batches[:1+c.random.IntN(n)]...)
			c.send(remove("data/"+name), transaction(`{"delete":"data.left"}`))
		}}
	}
	return []load{
		{name: "writes of all kinds", writes: true, run: anyOf(200, put("data/a/b?merge=false", `{"c":[1]}`), put("data/a?replace=true", "{}"),
			post("/v1/state/data/a/new?ttl=1s", "1"), put("data/a/e?ephemeral=2s", "1"), put("data/a/w?while=data.a.b", "1"), remove("data/a"),
			request{method: "PATCH", target: "/v1/state/data/a", body: `{"link":{"_":"$ref","path":"data.users"}}`},
			transaction(`{"append":"data.a.list","value":1},{"max":"data.a.max","value":2},{"create":"data.a.keys","value":3},{"persist":""}`))},
		{name: "large writes", writes: true, run: anyOf(12, put("data/big/text", text(1<<20)), remove("data/big"), nulls,
			put("data/big/texts", "["+repeat(3, text(1<<20))+"]"), put("data/big/keys", "{"+numbered(0, 3000, `"@`+text(1000)[1:]+`:1`)+"}"),
			put("data/big/deep", "["+repeat(1000, strings.Repeat("[", 50)+strings.Repeat("]", 50))+"]"),
			put("data/big/empty", "["+repeat(50_000, "{}")+"]"), put("data/big/empty", "["+repeat(200_000, "{}")+"]"),
			put("data/big/empty", "["+repeat(1_900_000, "{}")+"]"))},
		{name: "costly transactions", writes: true, run: anyOf(3,
			transaction(numbered(0, 2000, `{"union":"data.set","values":["n@"]}`)),
			transaction(`{"difference":"data.set","values":[`+numbered(0, 2000, `"n@"`)+`]}`),
			transaction(numbered(0, 1000, `{"difference":"data.set","values":["e@"]},{"union":"data.set","values":["e@"]}`)),
			transaction(repeat(100, `{"remove-at":"data.set","index":0}`)),
			post("/v1/transaction", `{"if":[{"matches":`+keyOrder+`,"path":"data.users","result":[]}]}`),
			post("/v1/transaction", `{"if":[`+repeat(4000, `{"matches":{"_":"$key","where":{"$key":"none"}},"path":"data.users","result":[]}`)+`]}`))},
		owned("ttl", 10, 2000, `{"set":"data.ttl.@","value":1},{"expire":"","ttl":"2s"}`),
		owned("ephemeral", 10, 2000, `{"set":"data.ephemeral.@","value":1},{"ephemeral":"","ttl":"10s"}`),
		owned("keep-while", 15, 2000, `{"set":"data.left.k@","value":1},{"keep-while":"","keeper":"data.keep-while"}`),
		owned("on-leave", 30, 10, `{"set":"data.on-leave.@","value":1},{"on-leave":"","make":[{"set":"data.left.o@","value":`+numbers+`}]}`),
		{name: "updates, then resumed watches", writes: true, run: func(c *client) {
			before := c.run.revision.Load()
			c.send(pick(c.random, updates...)...)
			c.crowd(100, func() request {
				return c.stream("/v1/watch?since=%d&%s", before, pick(c.random, "path=data.users.u7", "path=data.users&only-revisions=true", "text="+c.page()))
			})
		}},
		{name: "reloads, then reads of the past", writes: true, run: func(c *client) {
			c.send(subtree...)
			before := c.run.revision.Load()
			c.send(remove("data/tree"))
			c.send(subtree...)
			c.crowd(8, func() request {
				return get(pick(c.random, fmt.Sprint("/v1/state/data/tree/0/7?rev=", before), "/v1/history?path=data.tree.0.7", "/v1/history?path=data.tree"))
			})
			c.send(remove("data/tree"))
		}},
		{name: "many changes of one item", writes: true, run: func(c *client) {
			for range 10 {
				c.crowd(100, func() request { return hot })
			}
			c.send(get("/v1/history?path=data.hot&limit=1000"), post("/v1/history/compact", fmt.Sprintf(`{"revision":%d}`, max(1, c.past()-3000))))
		}},
		{name: "CouchDB writes", writes: true, couch: true, run: anyOf(4, couch(post("/couch/_bulk_docs", documents)),
			couch(post("/couch", `{"v":`+text(1<<20)+`}`)), couch(post("/couch/_bulk_docs", `{"docs":[`+numbered(0, 5000, `{"_id":"d@","v":@}`)+`]}`)),
			zippedDocument(100_000), zippedDocument(5_000_000))},

		{name: "large reads", run: anyOf(16, get("/v1/state/"), get("/v1/state/data/large"), get("/v1/state/data/users?children=true&read=linearizable"))},
		{name: "listings and searches", run: anyOf(30, get("/v1/children?depth=4&limit=1000"), get("/v1/children?path=data.users&offset=9000&limit=1000"),
			get("/v1/search?text=xy"), get("/v1/search?text=u&limit=1000"))},
		{name: "queries", run: anyOf(8, post("/v1/query", `{"path":"data.users","query":`+keyOrder+`}`),
			post("/v1/query", `{"query":{"_":{"#":{"data":{"large":1}}},"match":"**"}}`), post("/v1/query", `{"query":{"_":"$value","match":"**"}}`),
			post("/v1/query", `{"path":"data.users","query":{"_":1,"order":{"desc":"score"}}}`))},
		{name: "status", run: anyOf(50, get("/v1/status"), get("/v1/survey"), get("/v1/mirrors"), get("/v1/quotas"), get("/metrics"), get("/v1/openapi.json"))},
		{name: "backups", run: anyOf(8, get("/v1/backup"))},
		{name: "dry runs and rejected restores", run: func(c *client) {
			c.crowd(2, func() request {
				return request{method: "POST", target: "/v1/restore?" + pick(c.random, "dry-run=true", "empty=true"), backupOf: pick(c.random, c.run.ids...)}
			})
		}},
		{name: "watches of sorted pages", run: func(c *client) {
			c.crowd(pick(c.random, 10, 50, 200), func() request { return c.stream("/v1/watch?text=%s", c.page()) })
		}},
		{name: "watches of subtrees", run: func(c *client) {
			c.crowd(pick(c.random, 5, 30), func() request {
				return c.stream("/v1/watch?path=%s&%s=true%s", pick(c.random, paths...), pick(c.random, "every", "changes", "only-changes", "delta", "end-when-slow"),
					pick(c.random, "", fmt.Sprint("&since=", c.past())))
			})
		}},
		{name: "reconnect storms", run: func(c *client) {
			for range 3 {
				c.crowd(pick(c.random, 30, 300), func() request {
					req := get(fmt.Sprintf("/v1/watch?path=data.users.u%d&every=%t&since=%d", c.random.IntN(10_000), c.random.IntN(2) == 0, c.past()))
					req.hold = 200 * time.Millisecond
					return req
				})
			}
		}},
		{name: "reads of the past and of the history", run: func(c *client) {
			c.crowd(8, func() request {
				path := pick(c.random, paths...)
				return get(fmt.Sprint(pick(c.random, "/v1/state/"+strings.ReplaceAll(path, ".", "/")+"?rev=", "/v1/children?path="+path+"&rev=",
					"/v1/search?text=xy&path="+path+"&rev=", "/v1/history?limit=1000&path="+path+"&before="), c.past()))
			})
		}},
		{name: "CouchDB reads", couch: true, run: anyOf(12, couch(get("/couch/_all_docs?include_docs=true")), couch(get("/data/_all_docs")),
			couch(get("/couch/_changes?include_docs=true")), couch(post("/couch/_bulk_get", `{"docs":[`+numbered(0, 20_000, `{"id":"d@"}`)+`]}`)),
			couch(post("/couch/_revs_diff", "{"+numbered(0, 20_000, `"d@":["1-a"]`)+"}")))},
		{name: "CouchDB feeds", couch: true, run: func(c *client) {
			c.crowd(50, func() request {
				return couch(c.stream("/couch/_changes?feed=%s&include_docs=true&timeout=3000", pick(c.random, "continuous", "longpoll")))
			})
		}},
	}
}
