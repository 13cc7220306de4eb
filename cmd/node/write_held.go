package main

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/tree"
)

// ifHeldFlag is the name of both the flag and the URL parameter.
const ifHeldFlag = "if-held"

// ifHeld is the flag that makes a write conditional on a lock.
type ifHeld struct{ text string }

// registerIfHeld adds the flag to cmd.
func registerIfHeld(cmd *cobra.Command) *ifHeld {
	held := new(ifHeld)
	cmd.Flags().StringVar(&held.text, ifHeldFlag, "",
		"write only if the lock is still held: `PATH:TOKEN`, as exported by the lock command")
	return held
}

// add returns query with the condition added, if the flag was given. An empty value is a usage
// error, so that a script with unset variables cannot write without its lock.
func (h *ifHeld) add(cmd *cobra.Command, query url.Values) (url.Values, error) {
	if !cmd.Flags().Changed(ifHeldFlag) {
		return query, nil
	}
	colon := strings.LastIndexByte(h.text, ':')
	if colon < 0 {
		return nil, usagef(cmd, "--%s %q: want PATH:TOKEN", ifHeldFlag, h.text)
	}
	path, err := tree.ParsePath(h.text[:colon])
	if err == nil && len(path) == 0 {
		return nil, usagef(cmd, "--%s %q: the path is empty", ifHeldFlag, h.text)
	}
	if err != nil {
		return nil, usagef(cmd, "--%s: %w", ifHeldFlag, err)
	}
	if _, err := strconv.ParseUint(h.text[colon+1:], 10, 64); err != nil {
		return nil, usagef(cmd, "--%s %q: the token must be a non-negative integer", ifHeldFlag, h.text)
	}
	return withParameter(query, ifHeldFlag, h.text), nil
}
