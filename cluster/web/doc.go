// Package web serves a [cluster.Node] over HTTP. Its JSON API covers reads,
// conditional writes, transactions, queries, watches (as server-sent events),
// backups, membership changes, metrics and health probes.
//
// Mount the handler in your service's own server:
//
//	api := web.Handler(node, web.Config{Authorize: policy.Local})
//	err := http.ListenAndServe("127.0.0.1:8001", api)
//
// Any HTTP client can then use the tree:
//
//	curl -X PUT -d '{"age": 41}' 'http://127.0.0.1:8001/v1/state/users/anna?merge=false'
//	curl 'http://127.0.0.1:8001/v1/state/users/anna?read=linearizable'
//	curl -N 'http://127.0.0.1:8001/v1/watch?path=users'
//
// A request can go to any node; followers forward writes to the leader. Errors are
// RFC 9457 problem documents with a stable "code" field. A write that fails with
// any code other than outcome_unknown was not applied.
//
// Without [Config.Authorize], every request but the probes gets status 401.
// Package [example.com/gstate/cluster/web/policy] provides token
// and certificate authentication, and package [example.com/gstate/cluster/web/page]
// adds a web UI. For browsers and agents that may see only some records of a collection, use [Feed].
//
// Two settings of the surrounding [http.Server] need care. Its WriteTimeout should
// be zero or longer than [MaxTimeout]. Its Shutdown method waits for open watches,
// so close the node first or cancel the server's BaseContext.
//
// The API reference is docs/http-api.md.
package web
