package server

import (
	"errors"
	"net/http"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
)

// pageMode is the mode of the web UI. It implements pflag.Value.
type pageMode string

const (
	pageRead  pageMode = "read"
	pageWrite pageMode = "write"
	pageOff   pageMode = "off"
)

func (m *pageMode) String() string { return string(*m) }

func (m *pageMode) Set(text string) error {
	switch mode := pageMode(text); mode {
	case pageRead, pageWrite, pageOff:
		*m = mode
		return nil
	}
	return errors.New("want read, write or off")
}

func (m *pageMode) Type() string { return "mode" }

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
