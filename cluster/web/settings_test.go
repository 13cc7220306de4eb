package web_test

import (
	"testing"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestSettings(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone, MaxWatches: 50})
		for _, e := range []exchange{
			{name: "none chosen", request: "GET /v1/settings", status: 200, want: `{"key_bytes":1024,"depth":64,"value_bytes":1048576,"command_bytes":4194304,"operations":4096,"sessions":8192,"watches":50,"voters":3}`},
			{name: "some chosen", request: `PUT /v1/settings {"value_bytes":4,"watches":60}`, status: 200, want: `{"revision":3}`},
			{name: "others chosen", request: `PUT /v1/settings {"voters":5,"depth":3,"command_bytes":900,"operations":8,"sessions":70}`, status: 200, want: `{"revision":3}`},
			{name: "leader zones", request: `PUT /v1/settings {"leader_zones":"west,east"}`, status: 200, want: `{"revision":3}`},
			{name: "with leader zones", request: "GET /v1/settings", status: 200, want: `{"key_bytes":1024,"depth":3,"value_bytes":4,"command_bytes":900,"operations":8,"sessions":70,"watches":50,"voters":5,"leader_zones":"west,east"}`},
			{name: "no string", request: `PUT /v1/settings {"leader_zones":["west"]}`, status: 400, code: "invalid", says: "is not a string"},
			{name: "a zone twice", request: `PUT /v1/settings {"leader_zones":"west,west"}`, status: 400, code: "invalid", says: "listed twice"},
			{name: "no leader zones", request: `PUT /v1/settings {"leader_zones":""}`, status: 200, want: `{"revision":3}`},
			{name: "what holds", request: "GET /v1/settings", status: 200, want: `{"key_bytes":1024,"depth":3,"value_bytes":4,"command_bytes":900,"operations":8,"sessions":70,"watches":50,"voters":5}`},
			{name: "exceeded", request: `PUT /v1/state/new "01234"`, status: 413, code: "too_large", path: "new", says: "needs value_bytes = 5, but the cluster setting is 4"},
			{name: "no number", request: `PUT /v1/settings {"voters":"5"}`, status: 400, code: "invalid", says: "voters"},
			{name: "out of bounds", request: `PUT /v1/settings {"key_bytes":2000}`, status: 400, code: "invalid", says: "setting key_bytes is 2000; it must be an integer from 1 to 1024"},
			{name: "an even number", request: `PUT /v1/settings {"voters":4}`, status: 400, code: "invalid", says: "4 voters tolerate no more failures than 3"},
			{name: "an unknown one", request: `PUT /v1/settings {"size":1}`, status: 400, code: "invalid", says: "size"},
			{name: "nothing", request: `PUT /v1/settings {}`, status: 400, code: "invalid", says: "settings must be an object"},
		} {
			e.check(t, handler)
		}
	})
}
