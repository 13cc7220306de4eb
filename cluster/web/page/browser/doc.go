// Package browser tests the web UI in Chromium against real nodes. It is a separate
// module, so that gstate does not depend on the browser driver.
//
//	go test                     # use the Chromium in PATH, or pass -chromium FILE
//	go test -screenshots DIR    # also save screenshots in three sizes, light and dark
//
// The tests cover live updates across a leader failure, keys and values that look
// like markup, keyboard navigation of a million items, the token prompt, the health
// banner, the path in the URL, the charts, and the recipes with their actions. One test
// runs the example board, and its screenshot board.png is the README's picture. The tests
// of live.js run the page of the example liveapp. All tests are skipped if Chromium is not installed.
package browser
