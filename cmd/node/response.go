package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// apiResponse is a node's response to a write, get or query, or one event of a watch. Fields that do not
// apply to the request are zero.
type apiResponse struct {
	// Revision is the revision that was read, or that the write created.
	Revision uint64 `json:"revision"`
	// Value is the subtree returned by a get.
	Value json.RawMessage `json:"value"`
	// Result is the result of a query, or null if there is none.
	Result json.RawMessage `json:"result"`
	// Exists is false if a query found nothing. Nodes omit it when it is true.
	Exists *bool `json:"exists"`
	// Modified is the revision of the last change to the item or its descendants.
	Modified uint64 `json:"modified"`
	// Synced is set on the event that completes the replay of earlier changes.
	Synced bool `json:"synced"`
	// Reset reports that changes may have been missed before this event.
	Reset bool `json:"reset"`
	// Reasons lists the causes of the event.
	Reasons []string `json:"reasons"`
	// Expelled lists the items deleted automatically since the previous event.
	Expelled []expiredItem `json:"expelled"`
	// Changes lists the differences from the previous event's result.
	Changes []change `json:"changes"`
	// progressOnly reports that the event has no result and only advances the watch's revision.
	progressOnly bool
}

// change is a difference at one path. Old is empty for a new item, and New for a deleted one.
type change struct {
	Path string          `json:"path"`
	Old  json.RawMessage `json:"old,omitempty"`
	New  json.RawMessage `json:"new,omitempty"`
}

func (c change) String() string {
	return fmt.Sprintf("%s: %s -> %s", c.Path, orNothing(c.Old), orNothing(c.New))
}

// orNothing returns value as text, or a placeholder if it is nil.
func orNothing(value json.RawMessage) string {
	if value == nil {
		return "(nothing)"
	}
	return string(value)
}

// expiredItem is an item that was deleted automatically, for example by lease expiry.
type expiredItem struct {
	Path     string `json:"path"`
	Revision uint64 `json:"revision"`
	Reason   string `json:"reason"`
}

// String returns the path and the reason. An unknown reason is printed as received.
func (e expiredItem) String() string {
	return fmt.Sprintf("%s: %s", e.Path, cmp.Or(expiryReasons[e.Reason], e.Reason))
}

// expiryReasons maps reason codes to display text.
var expiryReasons = map[string]string{
	"lease":   "lease expired",
	"session": "session ended",
	"keeper":  "owner was removed",
}

// parseResponse decodes the body of a successful response. Its error has no specific exit status;
// client.callNode has already reported an undecodable response to a write as a *lostError.
func parseResponse(body []byte) (apiResponse, error) {
	var a apiResponse
	if err := json.Unmarshal(body, &a); err != nil {
		return apiResponse{}, fmt.Errorf("cannot decode the response: %w", err)
	}
	return a, nil
}

// found reports whether a query or event has a result.
func (a apiResponse) found() bool { return a.Exists == nil || *a.Exists }

// indented formats JSON for display. It does not decode the value, so key order and the precision
// of numbers are preserved.
func indented(value json.RawMessage) string {
	var b bytes.Buffer
	if json.Indent(&b, value, "", "  ") != nil {
		return escapeUnprintable(string(value))
	}
	return escapeUnprintable(b.String())
}

// escapeUnprintable replaces unprintable characters other than newlines with JSON escapes, so that untrusted
// text cannot control the terminal.
func escapeUnprintable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) || r == '\n' {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
