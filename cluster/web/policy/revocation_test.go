package policy_test

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// reloading is a policy file that begins by letting the token "old" read the path app.
type reloading struct {
	t       *testing.T
	path    string
	file    *policy.File
	reports []error
}

const readsApp = `{"a": {"token": "OLD", "may": {"app": "read"}}}`

func openReloading(t *testing.T, name string) *reloading {
	r := &reloading{t: t, path: filepath.Join(t.TempDir(), name)}
	r.write(readsApp)
	var err error
	r.file, err = policy.OpenFile(r.path, func(err error) { r.reports = append(r.reports, err) })
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *reloading) write(text string) { write(r.t, r.path, hashes(text), time.Unix(1, 0)) }

func (r *reloading) mayRead(token string) bool {
	may, err := r.file.Authorize(withToken("Bearer " + token))
	return err == nil && may(web.Read, tree.Path{"app"})
}

func TestCommentingOutRevokes(t *testing.T) {
	for _, test := range []struct{ name, text string }{
		{"policy.yaml", "# a: {token: OLD, may: {app: read}}\n"},
		{"policy", "\ufeff\r\n  # a:\r\n#   token: OLD"},
		{"policy.yaml", "---\n# a: {token: OLD}\n...\n"},
		{"policy.json", "# " + readsApp},
		{"policy.json", "// " + readsApp + "\n"},
		{"policy.yaml", "{\n# a: {token: OLD}\n}"},
		{"policy.yaml", "a:\n#  token: OLD\n#  may: {app: read}\n"},
		{"policy.yaml", "a:\n  token:\n  # - OLD\n  may: {app: read}\n"},
		{"policy.yaml", "a:\n  token:\n  - # OLD\n  may: {app: read}\n"},
		{"policy.yaml", "a:\n  token: # OLD\n  certificate: # a\n  may: {app: read}\n"},
		{"policy.yaml", "a:\n  token: OLD\n  may:\n    # app: read\n"},
		{"policy.yaml", "a:\n  token: OLD\n  may:\n    app:\n    # - read\n"},
	} {
		r := openReloading(t, test.name)
		r.write(test.text)
		if r.mayRead("old") || len(r.reports) > 0 {
			t.Errorf("%s with %q does not revoke, or reports %v", test.name, test.text, r.reports)
		}
		_, err := policy.OpenFile(r.path, nil)
		if err != nil {
			t.Errorf("%s with %q at a restart: %v", test.name, test.text, err)
		}
	}
}

func TestCallerBetweenCommentsStays(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		r := openReloading(t, "policy.yaml")
		r.write(strings.Join([]string{"# first", "---", "a: {token: NEW, may: {app: read}} # new", "# last"}, end))
		if !r.mayRead("new") {
			t.Errorf("with the line ending %q: %v", end, r.reports)
		}
	}
}

func TestCommentingOutACallersOnlyCredentialRevokesAndIsReported(t *testing.T) {
	r := openReloading(t, "policy.yaml")
	r.write("a:\n  # token: OLD\n  may: {app: read}\nb: {token: NEW, may: {app: read}}\n")
	if r.mayRead("old") || !r.mayRead("new") {
		t.Error("the previous policy is in effect")
	}
	if len(r.reports) != 1 || !strings.Contains(r.reports[0].Error(), `line 3: "a": expected "token"`) {
		t.Errorf("reported: %v", r.reports)
	}
}

// A file stays empty if its writer fails, as on a full disk.
func TestEmptyFileKeepsThePreviousPolicy(t *testing.T) {
	for _, empty := range []string{"", "\n", "\ufeff \r\n"} {
		synctest.Test(t, func(t *testing.T) {
			r := openReloading(t, "policy.yaml")
			r.write(empty)
			for range 2 {
				if !r.mayRead("old") {
					t.Errorf("%q has locked the caller out", empty)
				}
				time.Sleep(time.Hour)
			}
			if len(r.reports) != 1 || !strings.Contains(r.reports[0].Error(), "write {}") {
				t.Errorf("%q is reported as %v", empty, r.reports)
			}
			r.write("{}")
			if r.mayRead("old") {
				t.Error("{} does not revoke")
			}
		})
	}
}
