// Package page serves gstate's web UI. The UI shows the members with their address,
// version, role, health and lag, a live tree browser, the history of an item, live
// queries, a watch list, charts, and the state of locks, queues and other recipes.
// A banner reports problems such as a lost quorum.
//
// [Handler] serves the UI at / and passes other requests to the HTTP API:
//
//	api := web.Handler(node, web.Config{Authorize: page.ReadOnly(policy.Local)})
//	err := http.ListenAndServe("127.0.0.1:8001", page.Handler(api, page.Config{}))
//
// The UI's files are embedded in the binary, contain no secrets and are served
// without authentication. The UI contacts no other host. It reads all data through
// the API, so [web.Config.Authorize] decides what a user sees. If the API requires
// a token, the UI prompts for one.
//
// Below an [http.StripPrefix], open the UI with a trailing slash: /prefix/. See
// "Web UI" in docs/http-api.md for its limits.
//
// # Guarantees
//
//   - The web UI is embedded in the program and contacts no other host. Test:
//     TestPageContactsNoOtherHost.
//   - Keys and values are shown as text. The page runs only its own scripts and cannot be framed.
//     Test: TestHeadersKeepOthersOut.
//   - With [ReadOnly], a browser cannot change anything. Test: TestABrowserOnlyReads.
package page
