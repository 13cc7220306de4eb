package policy

import (
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"example.com/gstate/cluster/web"
)

// File is a [Policy] that is reloaded from its file whenever the file's size or
// modification time changes. It is safe for concurrent use.
type File struct {
	path   string
	report func(error)

	mu struct {
		sync.Mutex
		policy *Policy
		// size and modified describe the file at the last successful load.
		size     int64
		modified time.Time
		failed   bool
	}
}

// OpenFile loads the policy at path. It returns an error if the file cannot be read
// or parsed. The extension .json, .yaml or .yml selects the format; for any other name,
// the format is detected as by [Parse].
//
// If a later reload fails, the previous policy stays in effect and report is called
// with the error. It is not called again until a reload has succeeded and another
// one fails. report runs inside [File.Authorize]; it must not be nil or call the
// File's methods.
func OpenFile(path string, report func(error)) (*File, error) {
	f := &File{path: path, report: report}
	if err := f.read(); err != nil {
		return nil, err
	}
	return f, nil
}

// Authorize reloads the file if it has changed, then calls [Policy.Authorize].
// Every call checks the file with [os.Stat].
func (f *File) Authorize(r *http.Request) (web.Rights, error) { return f.current().Authorize(r) }

func (f *File) current() *Policy {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.read(); err != nil && !f.mu.failed {
		f.mu.failed = true
		f.report(fmt.Errorf("reload failed, keeping the previous policy: %w", err))
	}
	return f.mu.policy
}

// read reloads the file, unless it is unchanged since the last successful load.
func (f *File) read() error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	if info.Size() == f.mu.size && info.ModTime().Equal(f.mu.modified) {
		return nil
	}
	content, err := os.ReadFile(f.path)
	if err != nil {
		return err
	}
	policy, err := parseFile(f.path, content)
	if err != nil {
		return fmt.Errorf("policy %s: %w", f.path, err)
	}
	f.mu.policy, f.mu.size, f.mu.modified, f.mu.failed = policy, info.Size(), info.ModTime(), false
	return nil
}
