package swarm

import (
	"encoding/json"
	"fmt"
	"os"
	"time"
)

// Outcome is the result of a run in one word.
type Outcome string

// The outcomes. A run reports Begun when it starts. If it reports nothing else, its process died,
// which is a Crash.
const (
	Pass      Outcome = "PASS"
	Violation Outcome = "FAIL"
	Void      Outcome = "VOID"
	Crash     Outcome = "CRASH"
	Begun     Outcome = "BEGUN"
)

// Result is the result of a run.
type Result struct {
	Run     Run
	Outcome Outcome
	// Rules lists each violated rule once, or the reasons why the run is void.
	Rules []string
	// Findings describe the violations.
	Findings []string
	// Virtual is the virtual time that the run covered.
	Virtual time.Duration
	// Records is the length of the run's trace, and Trace is its hash.
	Records int
	Trace   string
}

// Failed reports whether the run found a violation or crashed.
func (r Result) Failed() bool { return r.Outcome == Violation || r.Outcome == Crash }

// Write stores the result in a file.
func (r Result) Write(path string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("result of seed %d: %w", r.Run.Seed, err)
	}
	return os.WriteFile(path, text, 0o644)
}

// Read returns the result that is stored in a file.
func Read(path string) (Result, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Result{}, err
	}
	var r Result
	if err := json.Unmarshal(text, &r); err != nil {
		return Result{}, fmt.Errorf("result %s: %w", path, err)
	}
	return r, nil
}
