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
// a token, the UI prompts for one. When the API refuses that token, the UI removes
// all data from the page before it prompts again, and does not repeat a refused
// write. A draft returns if the new token may read its item.
//
// Below an [http.StripPrefix], open the UI with a trailing slash: /prefix/.
//
// # Overview
//
// If members have zones, the UI shows them, and the banner names each zone whose loss would lose the quorum.
// "Largest first" lists the 500 largest children of each item, with their share of its memory. To reach a deleted item
// and its history, select its path in the history of an ancestor, or enter the path in the search box. The history needs
// the permission "history". A user who can read only a subtree enters a path in it in the search box. The tree and the
// search then cover that whole subtree.
//
// A caller that may write gets these forms for the selected item:
//
//   - "Add a child" inserts a child, or appends an element to an array. The key must be new and not empty.
//   - "Edit" replaces the whole value, or removes the item. It asks before either removes children, and fails if the item
//     has been modified meanwhile. Removing an array's element closes the gap. To edit a large item, press "Show all"
//     first. An item with more than 65,000 descendants can be removed, but is edited child by child.
//   - "History" reverts the item to what it was before a change. It asks first, and says how many entries and items that
//     deletes. For an item inside an array, it shows and reverts the whole array, because elements can move to other indexes.
//
// Enter a value as JSON, or a string as text. Text keeps the string's line endings, including the last one. If they are
// mixed, each carriage return appears as ␍. Text that you type or paste gets the line ending that the form names: CRLF if
// all lines had it, and otherwise LF. A string of more than 65,000 lines opens as JSON, because the browser needs many
// seconds to load it as text. The UI asks before it discards a draft. If a write fails, it says whether anything was written.
//
// # Recipes
//
//   - A lock, an election or a semaphore shows its first 100 holders and waiters. A break names the holder's token, so it
//     fails if the lock has changed hands meanwhile.
//   - A queue shows its counts, oldest age, rates, tasks and dead letters. Its actions are pause, resume, retry, cancel and purge.
//   - A schedule shows its last result and next time. Its actions are pause, resume and run now.
//   - Partitions show their owners, those without one, and a reconciler's hung, failing and given-up entries.
//
// A destructive action asks for confirmation. A long failure, such as a panic, shows its first line; select it for the rest.
//
// # The browser
//
// Times are in the browser's time zone, and name it. Charts cover the last 2 minutes, and have only what the tab has
// observed. The URL holds the selection, as in /#path=config.features or /#view=recipes&kind=queue&recipe=jobs.mail.
//
// A visible tab sends several requests per second. Above the caller's rate limit, it says so and slows down. It holds up
// to two connections, and browsers allow six per host without TLS.
//
// # Guarantees
//
//   - The web UI is embedded in the program and contacts no other host. Test:
//     TestPageContactsNoOtherHost.
//   - Keys and values are shown as text. The page runs only its own scripts and cannot be framed.
//     Test: TestHeadersKeepOthersOut.
//   - With [ReadOnly], a browser cannot change anything. Test: TestABrowserOnlyReads.
package page
