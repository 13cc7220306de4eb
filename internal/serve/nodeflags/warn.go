package nodeflags

import (
	"os"
	"regexp"
	"strings"

	"github.com/spf13/pflag"
)

// memberSetting matches the names of the settings that a mirror accepts, but does not use.
var memberSetting = regexp.MustCompile(`^(snapshot-|disk-|history-|trailing-logs|replace-after|backup-|restore-from)`)

// unexpanded matches what a shell would have expanded: a leading ~, ${NAME}, $(NAME) or $NAME.
var unexpanded = regexp.MustCompile(`^~[\w-]*(/|$)|\$([{(]\w|[A-Z_]{2})`)

// Warn reports the settings that do not do what they say. They are no errors,
// because nodes with different roles may share a config file.
func (c *Node) Warn(warn func(text string)) {
	isZero := func(text string) bool { return text == "0" || text == "0s" || text == "" }
	c.flags.VisitAll(func(flag *pflag.Flag) {
		switch origin := Origin(c.flags, flag.Name); {
		case !flag.Changed && IsProtective(flag.Name) && FromEnvironment().IsEmpty(flag.Name):
			warn(FromEnvironment().Label(flag.Name) + " is empty, and counts as unset")
		case !flag.Changed:
		case literalUse(flag.Name, flag.Value.String()) != "":
			warn(origin + literalUse(flag.Name, flag.Value.String()))
		case c.Config.Mirror && memberSetting.MatchString(flag.Name):
			warn(origin + " has no effect on a mirror")
		case flag.Name == "backup-identity" && c.backups.mismatched:
			warn(c.problem("%s matches no {backup-recipient}, so it cannot decrypt new backups", origin).Error())
		case flag.Name == "backup-identity" && c.backups.from == "":
			warn(c.problem("%s has no effect without {restore-from}", origin).Error())
		case flag.Name != "backup-identity" && strings.HasPrefix(flag.Name, "backup-") && c.backups.to == "":
			warn(c.problem("%s has no effect without {backup-to}: no backups are taken", origin).Error())
		case c.Config.NoHistory && strings.HasPrefix(flag.Name, "history-"):
			warn(c.problem("%s has no effect with {no-history}", origin).Error())
		case flag.Name == "nonvoter" && c.Config.Nonvoter && !c.joins():
			warn(origin + " has no effect on an initial member: use 'members demote'")
		case (flag.Value.Type() == "uint64" || flag.Value.Type() == "duration") && isZero(flag.Value.String()) && !isZero(flag.DefValue):
			warn(origin + " is 0, which turns nothing off: it selects the default")
		}
	})
	c.warnOfOtherVariables(warn)
}

// WarnAfterError reports the mistyped environment variables, which may explain why the configuration has failed. Unlike
// Warn, it does not need the flags to be filled.
func (c *Node) WarnAfterError(warn func(text string)) {
	c.flags.VisitAll(func(flag *pflag.Flag) {
		if !flag.Changed || isFromEnvironment(c.flags, flag.Name) {
			warnOfLiteralVariable(flag.Name, warn)
		}
	})
	c.warnOfOtherVariables(warn)
}

// warnOfOtherVariables reports the mistakes in environment variables that set no flag.
func (c *Node) warnOfOtherVariables(warn func(text string)) {
	if c.OnlyEnvironment {
		warnOfLiteralVariable("http", warn) // service.Run reads it
	}
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if reason := c.whyIgnored(name); reason != "" && value != "" {
			warn("environment variable " + name + " has no effect: " + reason)
		}
	}
}

func warnOfLiteralVariable(flag string, warn func(text string)) {
	if text := literalUse(flag, os.Getenv(EnvironmentName(flag))); text != "" {
		warn(FromEnvironment().Label(flag) + text)
	}
}

// literalUse returns the end of a warning if value is probably not meant literally, and otherwise "". The warning
// omits the value, which may be a secret.
func literalUse(flag, value string) string {
	if unexpanded.MatchString(value) {
		return " is used literally: ~ and variables such as ${HOME} are not expanded"
	}
	if stray := strayCharacters(value); stray != "" {
		if (flag == "join-token" || flag == "mirror-token") && strayCharacters(strings.TrimRight(value, "\r\n")) == "" {
			return "" // members ignore a token's line ending
		}
		return " is used literally, including " + stray
	}
	return ""
}

// strayCharacters returns what a file of variables has probably added to a value by mistake, or "".
func strayCharacters(value string) string {
	switch {
	case strings.HasSuffix(value, "\r"):
		return "the carriage return at its end: save the file that sets it with Unix line endings"
	case value != strings.TrimSpace(value):
		return "the space or line break at its start or end: remove it"
	case quoted.MatchString(value):
		return "its quotes: remove them, because docker --env-file and similar tools do not"
	case strings.Contains(value, " #"):
		return "the comment at its end: move the comment to a line of its own"
	}
	return ""
}

var quoted = regexp.MustCompile(`^["'“‘].*["'”’]$`)

// serviceLink matches the variables that Kubernetes sets for each Service, such as gstate-http.
var serviceLink = regexp.MustCompile(`_(SERVICE_HOST|PORT(_.+)?)$`)

// whyIgnored returns why an environment variable has no effect, or "" if it has one or is not meant for the node.
func (c *Node) whyIgnored(variable string) string {
	name, ours := strings.CutPrefix(variable, EnvironmentPrefix)
	flag := strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if !ours || serviceLink.MatchString(variable) || c.flags.Lookup(flag) != nil && EnvironmentName(flag) == variable {
		return ""
	}
	switch name {
	case "HTTP", "ADDR", "TOKEN", "TOKEN_FILE", "TIMEOUT", "LOCK_PATH", "LOCK_TOKEN": // for service.Run and for the CLI
		return ""
	case "CONFIG", "POLICY", "INSECURE_ANONYMOUS", "PAGE", "CORS_ORIGIN", "COUCH", "MAX_WATCHES", "MAX_CONNECTIONS", "MAX_QUERY_WORK":
		if !c.OnlyEnvironment {
			return ""
		}
		return "it applies only to gstate run"
	case "LOG_LEVEL", "LOG_JSON":
		return "the handler of slog.Default decides the level and the format"
	}
	return "gstate has no such variable; check its spelling"
}
