package overload

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
)

// request is one HTTP request to any node.
type request struct{ method, target, body string }

func put(path, body string) request { return request{"PUT", "/v1/state/" + path, body} }
func remove(path string) request    { return request{"DELETE", "/v1/state/" + path, ""} }

// transaction returns a transaction with n clauses in the list "if" or "then".
func transaction(list string, n int, clause func(i int) string) request {
	return request{"POST", "/v1/transaction", fmt.Sprintf(`{%q:[%s]}`, list, join(n, clause))}
}

func join(n int, element func(i int) string) string {
	var text strings.Builder
	for i := range n {
		if i > 0 {
			text.WriteByte(',')
		}
		text.WriteString(element(i))
	}
	return text.String()
}

func repeat(text string) func(int) string { return func(int) string { return text } }

func numbered(format string) func(int) string {
	return func(i int) string { return fmt.Sprintf(format, i) }
}

// setup creates the large items that the expensive requests work on.
func setup() []request {
	all := []request{
		put("set", "["+join(20_000, numbered(`"element-%d"`))+"]"),
		put("list", "{"+join(20_000, numbered(`"item-%d":1`))+"}"),
	}
	for i := range 7 {
		all = append(all, put(fmt.Sprint("large/", i), `"`+strings.Repeat("x", 1<<20)+`"`))
	}
	return all
}

// load is a sequence of valid requests that is expensive for a node.
type load struct {
	name string
	// concurrent sends the requests at once instead of in order.
	concurrent bool
	requests   func(random *rand.Rand) []request
}

// keyOrder sorts by one key thousands of times.
var keyOrder = `{"_":"$key","order":[` + join(5000, repeat(`"$key"`)) + `]}`

var loads = []load{
	{name: "unions and differences", requests: func(random *rand.Rand) []request {
		tag := random.Uint32()
		return []request{
			transaction("then", 2000, numbered(fmt.Sprintf(`{"union":"set","values":["%d-%%d"]}`, tag))),
			{"POST", "/v1/transaction", `{"then":[{"difference":"set","values":[` + join(2000, numbered(fmt.Sprintf(`"%d-%%d"`, tag))) + `]}]}`},
			transaction("then", 2000, func(i int) string {
				return fmt.Sprintf(`{%q:"set","values":["element-%d"]}`, []string{"difference", "union"}[i%2], i/2)
			}),
		}
	}},
	{name: "empty objects", requests: func(random *rand.Rand) []request {
		n := []int{50_000, 200_000, 1_900_000}[random.IntN(3)]
		return []request{put("empty", "["+join(n, repeat("{}"))+"]"), remove("empty")}
	}},
	{name: "conditions on queries", requests: func(*rand.Rand) []request {
		return []request{
			transaction("if", 1, repeat(`{"matches":`+keyOrder+`,"path":"list","result":[]}`)),
			transaction("if", 4000, repeat(`{"matches":{"_":"$key","where":{"$key":"none"}},"path":"list","result":[]}`)),
		}
	}},
	{name: "queries", concurrent: true, requests: func(*rand.Rand) []request {
		return []request{
			{"POST", "/v1/query", `{"path":"list","query":` + keyOrder + `}`},
			{"POST", "/v1/query", `{"query":{"_":{"#":{"large":1}},"match":"**"}}`},
			{"GET", "/v1/search?text=" + url.QueryEscape("xy"), ""},
		}
	}},
	{name: "dependents", requests: func(*rand.Rand) []request {
		all := []request{put("owner", "1")}
		for part := range 15 {
			all = append(all, transaction("then", 4000, func(i int) string {
				if i%2 == 0 {
					return fmt.Sprintf(`{"set":"dependents.%d-%d","value":1}`, part, i)
				}
				return fmt.Sprintf(`{"keep-while":"dependents.%d-%d","keeper":"owner"}`, part, i-1)
			}))
		}
		return append(all, remove("owner"), remove("dependents"))
	}},
	{name: "large reads", concurrent: true, requests: func(*rand.Rand) []request {
		all := []request{{"GET", "/v1/backup", ""}}
		for range 12 {
			all = append(all, request{"GET", "/v1/state/", ""})
		}
		return all
	}},
	{name: "filling memory", requests: func(*rand.Rand) []request {
		records := "{" + join(10_000, numbered(`"%d":{"name":"a user","age":41}`)) + "}"
		var all []request
		for part := range 60 {
			all = append(all, put(fmt.Sprint("fill/", part), records))
		}
		return append(all, remove("fill"))
	}},
}
