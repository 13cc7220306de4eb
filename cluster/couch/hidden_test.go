package couch_test

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestWriteKeepsWhatTheClientCannotSee(t *testing.T) {
	forms := strings.NewReplacer("ANNA", `{"_":"$ref","path":"users.anna"}`, "BEN", `{"_":"$ref","path":"users.ben"}`,
		"INSIDE", `{"_":"$ref","path":"db.other"}`, "BYTES", `{"_":"$bytes","base64":"aGk="}`)
	parse := func(text string) tree.Value {
		v, err := tree.ParseJSON([]byte(forms.Replace(text)))
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	const refused, asRead = "", ""
	for _, test := range []struct{ stored, sent, want string }{
		{`{"a":ANNA,"b":INSIDE,"c":[BEN,null,{"d":ANNA}],"e":BYTES,"f":1.0}`, asRead, `{"a":ANNA,"b":INSIDE,"c":[BEN,null,{"d":ANNA}],"e":BYTES,"f":1.0}`},
		{`{"a":ANNA,"n":1}`, `{"a":null,"n":2}`, `{"a":ANNA,"n":2}`},
		{`{"a":ANNA,"b":BEN}`, `{"b":7}`, `{"b":7}`},
		{`{"a":INSIDE}`, `{"a":null}`, `{"a":null}`},
		{`[{"n":1,"a":ANNA},{"n":2,"a":BEN}]`, `[{"n":2,"a":null},{"n":1,"a":null},{"n":3,"a":null}]`, `[{"n":2,"a":BEN},{"n":1,"a":ANNA},{"n":3,"a":null}]`},
		{`[{"n":1,"a":ANNA},{"n":2,"a":BEN}]`, `[{"n":2,"a":null},{"n":3}]`, `[{"n":2,"a":BEN},{"n":3}]`},
		{`[{"n":1.0,"a":ANNA}]`, `[{"n":1,"a":null}]`, `[{"n":1,"a":ANNA}]`}, // as JavaScript sends it back
		{`[ANNA,BEN]`, `[]`, `[]`},
		{`[ANNA,BEN]`, `[null]`, refused},
		{`[ANNA]`, `[null,null]`, refused},
		{`[{"n":1,"a":ANNA}]`, `[{"n":2,"a":null}]`, refused},
	} {
		for _, replicates := range []bool{false, true} {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, at, client := c.Node("a"), tree.Path{"db", "doc"}, serve(t, c, couch.Config{Authorize: policy.Everyone})
				applyOps(t, node, cluster.Put(at, parse(`{"_rev":"1-a","_own":1,"v":`+test.stored+`}`)))
				sent := test.sent + "}"
				if test.sent == asRead {
					_, sent, _ = strings.Cut(client.call("GET a/db/doc"), `"v":`)
				}
				request := `PUT a/db/doc {"_rev":"1-a","v":`
				if replicates {
					request = `PUT a/db/doc?new_edits=false {"_revisions":{"start":2,"ids":["b","a"]},"v":`
				}
				status, want := "201", test.want
				if want == refused {
					status, want = "403", test.stored
				}
				response := client.call(request + sent)
				v, _ := node.Tree().Get(at.Child("v"))
				_, own := node.Tree().Get(at.Child("_own"))
				if !strings.HasPrefix(response, status) || !v.Value().Equal(parse(want)) || !own {
					t.Errorf("%s, then %s: got %s and %v, _own: %v; want %s and %s", test.stored, sent, response, v.Value(), own, status, want)
				}
			})
		}
	}
}
