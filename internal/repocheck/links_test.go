package repocheck

import (
	"fmt"
	"io/fs"
	slashed "path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"
)

var (
	inlineLink = regexp.MustCompile(`\[([^\]]*)\]\(([^)\s]+)\)`)
	codeSpan   = regexp.MustCompile("`[^`]*`")
	heading    = regexp.MustCompile(`^#{1,6} +(.*)`)
	// manualPage matches a mention of a page in a comment, a help text or an alert rule.
	manualPage = regexp.MustCompile(`\b(?:docs/(?:internals/)?[\w-]+|jepsen-like/README)\.md(?:#[\w-]+)?`)
)

// TestDocumentationLinksResolve checks the relative links and anchors in all Markdown
// files, and the pages of the manual that Go files and deployment files mention.
func TestDocumentationLinksResolve(t *testing.T) {
	for _, file := range goFiles(t, "*.md") {
		for _, link := range markdownLinks(readText(t, file)) {
			if err := resolveLink(module, file, link); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
	for _, file := range slices.Concat(goFiles(t, "*.go"), goFiles(t, "cmd/node/deploy/*")) {
		text := readText(t, file)
		if !strings.Contains(text, ".md") {
			continue
		}
		for _, link := range manualPage.FindAllString(text, -1) {
			if err := resolveLink(module, "README.md", link); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	const page = "# The `Set` call, explained\n## Twice\n## Twice\n```sh\n# comment\n[in a block](none)\n```\n" +
		"`m[k](x)` [web](https://example.com/none) [a](#the-set-call-explained) [`b`](../b.txt) [wrapped\ntext](a.md#twice-1)\n" +
		"[c](#comment) [d](none.md) ![e](../none.png) [f](a.md#twice-2) [g](../../outside)\n"
	files := fstest.MapFS{"dir/a.md": {Data: []byte(page)}, "b.txt": {}}
	var broken []string
	for _, link := range markdownLinks(page) {
		if resolveLink(files, "dir/a.md", link) != nil {
			broken = append(broken, link)
		}
	}
	if want := []string{"#comment", "none.md", "../none.png", "a.md#twice-2", "../../outside"}; !slices.Equal(broken, want) {
		t.Errorf("broken links are %q, want %q", broken, want)
	}
}

// resolveLink returns an error unless link, as written in file, names an existing file and anchor.
func resolveLink(files fs.FS, file, link string) error {
	target, anchor, hasAnchor := strings.Cut(link, "#")
	if target != "" {
		file = slashed.Join(slashed.Dir(file), target)
	}
	if _, err := fs.Stat(files, file); err != nil {
		return fmt.Errorf("link %s: %w", link, err)
	}
	if !hasAnchor || slashed.Ext(file) != ".md" {
		return nil
	}
	text, err := fs.ReadFile(files, file)
	if err != nil {
		return fmt.Errorf("link %s: %w", link, err)
	}
	if !slices.Contains(markdownAnchors(string(text)), anchor) {
		return fmt.Errorf("link %s: %s has no such heading", link, file)
	}
	return nil
}

// markdownLinks returns the targets of the relative links and images in text.
func markdownLinks(text string) (links []string) {
	prose := codeSpan.ReplaceAllString(strings.Join(outsideCodeBlocks(text), ""), "")
	for _, link := range inlineLink.FindAllStringSubmatch(prose, -1) {
		if !strings.Contains(link[2], ":") {
			links = append(links, link[2])
		}
	}
	return links
}

// markdownAnchors returns the anchors that GitHub generates for the headings in text.
func markdownAnchors(text string) (anchors []string) {
	seen := map[string]int{}
	for _, line := range outsideCodeBlocks(text) {
		title := heading.FindStringSubmatch(line)
		if title == nil {
			continue
		}
		anchor := strings.Map(func(r rune) rune {
			switch {
			case r == ' ' || r == '-':
				return '-'
			case r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, inlineLink.ReplaceAllString(title[1], "$1"))
		repeats := seen[anchor]
		seen[anchor]++
		if repeats > 0 {
			anchor = fmt.Sprint(anchor, "-", repeats)
		}
		anchors = append(anchors, anchor)
	}
	return anchors
}

// outsideCodeBlocks returns the lines of text that are not in a fenced code block.
func outsideCodeBlocks(text string) (lines []string) {
	fenced := false
	for line := range strings.Lines(text) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
		} else if !fenced {
			lines = append(lines, line)
		}
	}
	return lines
}
