package policy

import (
	"fmt"
	"net/http"
	"sync"

	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/reread"
)

// File is a [Policy] that is reloaded from its file whenever the content changes, however the
// file is replaced. A reload does not reset rate limits. It is safe for concurrent use.
//
// A change applies to the next request. It can take 1 s if it leaves all of the file's
// attributes unchanged, which is possible on Windows and on network file systems, for example.
type File struct {
	report func(error)

	mu struct {
		sync.Mutex
		policy *Policy
		source reread.File
		// content is what was parsed last, and invalid is the error from that.
		content string
		invalid error
		// failed is set once a failure has been reported, until the file is valid again.
		failed bool
	}
}

// OpenFile loads the policy at path. It returns an error if the file cannot be read
// or parsed. The extension .json, .yaml or .yml selects the format; for any other name,
// the format is detected as by [Parse].
//
// If a later reload fails, the previous policy stays in effect and report is called
// with the error. It is not called again until a reload has succeeded and another
// one fails. A caller without credentials is reported too, but that reload succeeds,
// because it may revoke the caller's only token.
//
// report runs inside [File.Authorize]; it must not be nil or call the File's methods.
func OpenFile(path string, report func(error)) (*File, error) {
	f := &File{report: report}
	f.mu.source.Path = path
	if err := f.read(); err != nil {
		return nil, err
	}
	return f, nil
}

// Authorize reloads the file if it has changed, then calls [Policy.Authorize].
// Every call checks the file with [os.Stat], and one call a second reads it.
func (f *File) Authorize(r *http.Request) (web.Rights, error) { return f.current().Authorize(r) }

func (f *File) current() *Policy {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.read()
	if err != nil && !f.mu.failed {
		f.report(fmt.Errorf("reload failed, keeping the previous policy: %w", err))
	}
	f.mu.failed = err != nil
	return f.mu.policy
}

// read loads the file if its content has changed.
func (f *File) read() error {
	content, err := f.mu.source.Content()
	if err != nil {
		return err
	}
	if f.mu.policy == nil || content != f.mu.content {
		f.mu.content, f.mu.invalid = content, f.load(content)
	}
	return f.mu.invalid
}

// load replaces the policy if content is valid.
func (f *File) load(content string) error {
	policy, err := parseFile(f.mu.source.Path, []byte(content))
	if err == nil && f.mu.policy == nil {
		err = policy.unidentified
	}
	if err != nil {
		return fmt.Errorf("policy %s: %w", f.mu.source.Path, err)
	}
	if policy.unidentified != nil {
		f.report(fmt.Errorf("policy %s is in effect, but a restart would reject it: %w", f.mu.source.Path, policy.unidentified))
	}
	if f.mu.policy != nil {
		policy.inheritUsage(f.mu.policy)
	}
	f.mu.policy = policy
	return nil
}
