// Package browser tests the web UI in Chromium against real nodes. The tests of live.js and of 64-bit
// integers also run in Firefox. It is a separate module, so that gstate does not depend on the browser drivers.
//
//	go test                     # use the browsers in PATH, or pass -chromium FILE and -firefox FILE
//	go test -screenshots DIR    # also save screenshots in three sizes, light and dark
//
// The tests cover live updates across a leader failure, keys and values that look
// like markup, keyboard navigation of a million items, the token prompt, the health
// banner, the path in the URL, the charts, and the recipes with their actions. Others
// run the examples board and liveapp, and the screenshot board.png is the README's picture.
// A test is skipped if its browser is not installed.
package browser
