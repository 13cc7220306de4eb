// Package setting has messages that mention settings. One setting is a field of cluster.Config, a flag and an
// environment variable, so a message keeps the names apart from its text and from the user's values.
package setting

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// Name is a field of cluster.Config, or a flag that has no field. As an argument of a Problem, it stands for
// the place in which the user has set it, such as a line of a file.
type Name string

// Spelling names settings for one kind of user.
type Spelling struct {
	// Name spells a mention in a format, and Origin an argument.
	Name, Origin func(Name) string
	// Assign stands between a name and a value.
	Assign string
}

// Problem is an error about settings.
type Problem struct {
	// Format is as for fmt.Errorf. {Dir} mentions a setting, and {Dir=} does so before an example of a value.
	Format string
	Args   []any
}

var mention = regexp.MustCompile(`\{([A-Za-z.-]+)(=?)\}`)

// Spell returns the problem with the names of s.
func (p Problem) Spell(s Spelling) error {
	format := mention.ReplaceAllStringFunc(p.Format, func(found string) string {
		parts := mention.FindStringSubmatch(found)
		if parts[2] != "" {
			return s.Name(Name(parts[1])) + s.Assign
		}
		return s.Name(Name(parts[1]))
	})
	args := slices.Clone(p.Args)
	for i, arg := range args {
		if name, ok := arg.(Name); ok {
			args[i] = s.Origin(name)
		}
	}
	return fmt.Errorf(format, args...)
}

// Problems is all that is wrong with a configuration. Its text names the fields of cluster.Config.
type Problems []Problem

// AddIf adds a problem if wrong is set.
func (all *Problems) AddIf(wrong bool, format string, args ...any) {
	if wrong {
		*all = append(*all, Problem{format, args})
	}
}

// Spell returns the problems with the names of s, one on each line.
func (all Problems) Spell(s Spelling) error {
	spelled := make([]error, len(all))
	for i, p := range all {
		spelled[i] = p.Spell(s)
	}
	return errors.Join(spelled...)
}

// Error implements error.
func (all Problems) Error() string { return all.Unwrap().Error() }

// Unwrap returns the problems with the names of their fields.
func (all Problems) Unwrap() error {
	return all.Spell(Spelling{
		Name:   func(n Name) string { return string(n) },
		Origin: func(n Name) string { return "field " + string(n) },
		Assign: " ",
	})
}
