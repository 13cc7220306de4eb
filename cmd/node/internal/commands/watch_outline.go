package commands

import (
	"strings"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// outline formats an event's result as an indented tree with one line per leaf. It omits commas and
// brackets, which would make the neighbors of a changed line differ too.
func outline(event api.Event) []string {
	if !event.Exists {
		return []string{"(nothing)"}
	}
	value, err := tree.ParseJSON(event.Result)
	if err != nil {
		// A query result need not be a valid item. It may contain the key "#", for example.
		return strings.Split(term.Indented(event.Result), "\n")
	}
	return outlineOf(value)
}

// outlineOf formats value as one or more lines.
func outlineOf(value tree.Value) []string {
	var lines []string
	for key, child := range value.Members() {
		lines = append(lines, titled(tree.Path{key}.String()+":", child)...)
	}
	for _, child := range value.Elements() {
		lines = append(lines, hangingIndent("- ", outlineOf(child))...)
	}
	if lines == nil {
		return []string{value.String()}
	}
	return lines
}

// titled puts title on the same line as a childless value, or above a value with children.
func titled(title string, value tree.Value) []string {
	lines := outlineOf(value)
	if value.Kind() < tree.Array || value.Len() == 0 {
		return []string{title + " " + lines[0]}
	}
	return append([]string{title}, hangingIndent("  ", lines)...)
}

// hangingIndent prefixes the first line with sign, and indents the others by its width.
func hangingIndent(sign string, lines []string) []string {
	space := strings.Repeat(" ", len(sign))
	for i, line := range lines {
		if lines[i] = space + line; i == 0 {
			lines[i] = sign + line
		}
	}
	return lines
}
