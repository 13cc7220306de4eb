package protocol

import (
	"fmt"
	"strings"

	"example.com/gstate/tree"
)

// String returns a readable summary with the kind, session, sequence number and
// body, such as "apply 2048-17: if exists users; set users.anna 41". Long values
// are truncated, and a backup part is shown by its size only.
func (c Command) String() string {
	var text strings.Builder
	text.WriteString(c.Kind.String())
	if c.Header.Session > 0 {
		fmt.Fprintf(&text, " %d", c.Header.Session)
	}
	if c.Header.Sequence > 0 {
		fmt.Fprintf(&text, "-%d", c.Header.Sequence)
	}
	switch c.Kind {
	case KindApply:
		text.WriteString(": " + c.Transaction.String())
	case KindTick:
		text.WriteString(" " + milliseconds(int64(c.Elapsed)))
	case KindRaise:
		fmt.Fprintf(&text, " to level %d", c.Raise)
	case KindStage:
		fmt.Fprintf(&text, ": part %d of restore %d, %d bytes", c.Part.Number, c.Part.Restore, len(c.Part.Bytes))
	case KindRestore, KindRestoreAt, KindApplyStaged, KindPrepareRestore, KindRevert, KindPrepareRevert:
		fmt.Fprintf(&text, ": %d parts of restore %d", c.Parts.Count, c.Parts.Restore)
		if len(c.Path) > 0 {
			fmt.Fprintf(&text, ", for %v", c.Path)
		}
		if c.Kind == KindRestoreAt || c.Kind == KindRevert {
			fmt.Fprintf(&text, ", at revision %d or later", c.Point.Floor)
		}
		if len(c.Conditions) > 0 {
			text.WriteString("; " + c.Transaction.String())
		}
	}
	for _, a := range c.Actions {
		fmt.Fprintf(&text, "; action %q %q", a.Name, a.Arguments)
	}
	return text.String()
}

// String returns the conditions and operations, separated by "; ".
func (t Transaction) String() string {
	var parts []string
	for _, condition := range t.Conditions {
		parts = append(parts, fmt.Sprintf("if %v %s", condition, pathText(condition.At())))
	}
	parts = append(parts, texts(t.Operations)...)
	if t.HasElse {
		parts = append(append(parts, "else"), texts(t.Else)...)
	}
	return strings.Join(parts, "; ")
}

func texts(operations []Operation) []string {
	parts := make([]string, len(operations))
	for i, operation := range operations {
		parts[i] = operation.String()
	}
	return parts
}

// String returns a readable summary, such as "set users.anna 41". Long paths and
// values are truncated.
func (o Operation) String() string {
	text := o.Kind.String()
	if !o.OfWritten() {
		text += " " + pathText(o.Path)
	}
	switch {
	case o.Kind == OpExpire || o.Kind == OpEphemeral:
		return text + " " + milliseconds(o.Value.Int())
	case o.Kind == OpKeepWhile:
		return text + " " + truncated(o.Keeper.String())
	case o.Kind == OpOnLeave:
		return text + " (" + strings.Join(texts(o.Leave), " & ") + ")"
	case o.Kind.CarriesValue():
		return text + " " + truncated(o.Value.String())
	}
	return text
}

// pathText formats a path, with "." for the root.
func pathText(path tree.Path) string {
	if len(path) == 0 {
		return "."
	}
	return truncated(path.String())
}

func milliseconds(n int64) string { return fmt.Sprintf("%d ms", n) }
