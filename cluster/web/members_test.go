package web_test

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

func TestMembersAreListed(t *testing.T) {
	node := newFakeNode()
	handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
	e := exchange{request: "GET /v1/members?timeout=1s", status: 200, want: `{"members":[` +
		`{"id":"a","address":"host:7001","voter":true,"leader":true,"self":true},` +
		`{"id":"b","address":"","voter":false,"leader":false,"self":false}]}`}
	e.check(t, handler)

	node.mu.members = []cluster.Member{{ID: "b", LastContact: time.Unix(1e9, 5e8), Behind: 7}}
	e.want = `{"members":[{"id":"b","address":"","voter":false,"leader":false,"self":false,"last_contact":"2001-09-09T01:46:40.5Z","behind":7}]}`
	e.check(t, handler)

	node.mu.members = nil
	e.want = `{"members":[]}`
	e.check(t, handler)
}

func TestMembersAreChanged(t *testing.T) {
	node := newFakeNode()
	node.mu.members = nil
	handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
	d := func(voter, leader string) string {
		return `{"members":[{"id":"d/1","address":"host:7004","voter":` + voter + `,"leader":` + leader + `,"self":false}]}`
	}
	for _, e := range []exchange{
		{request: `POST /v1/members {"id": "d/1", "address": "host:7004"}`, status: 200, want: d("false", "false")},
		{request: `PATCH /v1/members/d%2F1 {"voter": true}`, status: 200, want: d("true", "false")},
		{request: `PATCH /v1/members/d%2F1 {"leader": true}`, status: 200, want: d("true", "true")},
		{request: `PATCH /v1/members/d%2F1 {"voter": false}`, status: 200, want: d("false", "true")},
		{request: `PATCH /v1/members/d%2F1 {"leader": false}`, status: 400, code: "invalid", says: `expected {"voter": true}`},
		{request: `PATCH /v1/members/d%2F1 {"voter": true, "leader": true}`, status: 400, code: "invalid", says: `expected {"voter": true}`},
		{request: `PATCH /v1/members/x {"voter": true}`, status: 404, code: "not_found"},
		{request: `POST /v1/members {"id": "d", "port": 1}`, status: 400, code: "invalid", says: "port"},
		{request: `DELETE /v1/members/d/1`, status: 404, code: "invalid", says: "/v1/members/ID"},
		{request: `GET /v1/members/d`, status: 405, code: "invalid"},
		{request: `DELETE /v1/members/d%2F1`, status: 200, want: `{"members":[]}`},
	} {
		e.check(t, handler)
	}
	node.fail(&cluster.Error{Operation: "remove member", Err: cluster.ErrMajority})
	exchange{request: `DELETE /v1/members/a`, status: 409, code: "majority"}.check(t, handler)
}
