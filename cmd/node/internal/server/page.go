package server

import (
	"net/http"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
)

// pageMode is the mode of the web UI.
type pageMode string

const (
	pageRead  pageMode = "read"
	pageWrite pageMode = "write"
	pageOff   pageMode = "off"
)

// handler returns the handler for a node's HTTP API and, unless it is off, the web UI.
func (m pageMode) handler(node web.Node, authorize func(*http.Request) (web.Rights, error), origins ...string) http.Handler {
	if m == pageRead {
		authorize = page.ReadOnly(authorize)
	}
	api := web.Handler(node, web.Config{Authorize: authorize, CORSOrigins: origins})
	if m == pageOff {
		return api
	}
	return page.Handler(api, page.Config{Edit: m == pageWrite})
}
