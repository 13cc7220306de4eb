package harness

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// Record is everything known about a finished run. Checking, reporting and saving need nothing
// else.
type Record struct {
	// Config holds the run's parameters, and Nodes the IDs of its nodes.
	Config Config   `json:"config"`
	Nodes  []string `json:"nodes"`
	// Began is the wall clock time at which the run started.
	Began time.Time `json:"began"`
	// Versions has the version of each tested component, where known.
	Versions map[string]string `json:"versions,omitempty"`
	// End is the cluster's state after the faults.
	End Ending `json:"end"`
	// Back is the result of restoring a backup, or nil if none was restored.
	Back    *Return       `json:"back,omitempty"`
	Crashes []nodes.Crash `json:"crashes,omitempty"`
	// Failure is the error of the nemesis that ended the fault phase, if any.
	Failure string `json:"failure,omitempty"`
	// Length is the number of events in the history, or 0 if it was not recorded.
	Length int `json:"events,omitempty"`
	// Events is the history. Samples are the nodes' statuses, which only the report uses.
	Events  []history.Event `json:"-"`
	Samples []Sample        `json:"-"`
	// Feeds are the recorded change feeds.
	Feeds []history.Feed `json:"-"`
}

// Ending is the cluster's state after the faults.
type Ending struct {
	// Problem says why the nodes did not converge. It is empty if they did.
	Problem string `json:"problem,omitempty"`
	// Took is the time from the end of the last fault to convergence, including the wait for the
	// clients' last responses.
	Took time.Duration `json:"took_ns"`
	// Statuses and Dumps are the final states of all nodes. They are empty if there is a Problem.
	Statuses []client.Status `json:"statuses,omitempty"`
	Dumps    []history.Dump  `json:"dumps,omitempty"`
}

// revision returns the final revision, or 0 if it is unknown.
func (e Ending) revision() uint64 {
	if len(e.Dumps) == 0 {
		return 0
	}
	return e.Dumps[0].Revision
}

// Record returns the record of the run. It is complete once Run has returned a verdict.
func (h *Harness) Record() Record {
	r := Record{
		Config:  h.config,
		Nodes:   h.nodes(),
		Began:   h.recorder.Began(),
		End:     h.end,
		Back:    h.back,
		Crashes: h.cluster.Crashes(),
		Events:  h.recorder.Events(),
		Samples: h.samples,
		Feeds:   h.feeds,
	}
	if h.failure != nil {
		r.Failure = h.failure.Error()
	}
	return r
}

// The files of a saved run. Each may be gzip-compressed, with ".gz" appended to its name.
const (
	// HistoryFile has a line for each event.
	HistoryFile = "history.jsonl"
	// SamplesFile has a line for each Sample.
	SamplesFile = "samples.jsonl"
	// RecordFile has the rest of a Record.
	RecordFile = "run.json"
)

// FeedFile returns the name of the file that has one line per event of a node's change feed.
func FeedFile(node string) string { return "feed-" + node + ".jsonl" }

// ErrNoRecord is matched by Load's error for a directory without a finished run.
var ErrNoRecord = errors.New("no finished run was saved here")

// Save writes the record to dir, except for the history, which is written during the run.
func (r Record) Save(dir string) error {
	r.Length = len(r.Events)
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("saving the run: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, RecordFile), text, 0o644); err != nil {
		return fmt.Errorf("saving the run: %w", err)
	}
	if err := writeLines(filepath.Join(dir, SamplesFile), r.Samples); err != nil {
		return fmt.Errorf("saving the samples: %w", err)
	}
	for _, feed := range r.Feeds {
		if err := writeLines(filepath.Join(dir, FeedFile(feed.Name)), feed.News); err != nil {
			return fmt.Errorf("saving the feed of node %s: %w", feed.Name, err)
		}
	}
	return nil
}

// SaveHistory writes the history to dir, for a run that did not record it there.
func (r Record) SaveHistory(dir string) error {
	if err := writeLines(filepath.Join(dir, HistoryFile), r.Events); err != nil {
		return fmt.Errorf("saving the history: %w", err)
	}
	return nil
}

func writeLines[T any](path string, values []T) (err error) {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	buffer := bufio.NewWriter(file)
	lines := json.NewEncoder(buffer)
	for _, value := range values {
		if err := lines.Encode(value); err != nil {
			return err
		}
	}
	return buffer.Flush()
}

// Load reads a saved run. It fails if the run used a workload that no longer exists. Samples are
// optional. So are feeds, but revisions without a feed are undecided.
func Load(dir string) (Record, error) {
	records, err := readAll[Record](dir, RecordFile)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, fmt.Errorf("%w: %w", ErrNoRecord, err)
	}
	if err != nil {
		return Record{}, err
	}
	if len(records) != 1 {
		return Record{}, fmt.Errorf("%w: %d records in %s", ErrNoRecord, len(records), RecordFile)
	}
	r := records[0]
	if len(r.Nodes) == 0 || r.End.Problem == "" && len(r.End.Dumps) != len(r.Nodes) {
		return r, fmt.Errorf("%w: %s lists %d nodes but has %d final dumps", ErrNoRecord, RecordFile, len(r.Nodes), len(r.End.Dumps))
	}
	if _, err := workload.Choose(workload.All(r.Nodes), r.Config.Workloads); err != nil {
		return r, fmt.Errorf("%s: %w", RecordFile, err)
	}
	if r.Events, err = readAll[history.Event](dir, HistoryFile); err != nil {
		return r, err
	}
	if err := history.Validate(r.Events); err != nil {
		return r, fmt.Errorf("%s: %w", HistoryFile, err)
	}
	if r.Length > 0 && len(r.Events) != r.Length {
		return r, fmt.Errorf("%s: %w: it has %d events, want %d", HistoryFile, history.ErrInvalid, len(r.Events), r.Length)
	}
	if r.Samples, err = readAny[Sample](dir, SamplesFile); err != nil {
		return r, err
	}
	for _, node := range r.Nodes {
		news, err := readAny[history.News](dir, FeedFile(node))
		if err != nil {
			return r, err
		}
		if len(news) > 0 {
			r.Feeds = append(r.Feeds, history.Feed{Name: node, News: news})
		}
	}
	return r, nil
}

// readAny is like readAll, for an optional file.
func readAny[T any](dir, name string) ([]T, error) {
	values, err := readAll[T](dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return values, err
}

// readAll reads a file of JSON values, or its compressed form.
func readAll[T any](dir, name string) ([]T, error) {
	file, err := os.Open(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		if packed, other := os.Open(filepath.Join(dir, name+".gz")); !errors.Is(other, fs.ErrNotExist) {
			file, err = packed, other
		}
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var text io.Reader = file
	if filepath.Ext(file.Name()) == ".gz" {
		if text, err = gzip.NewReader(file); err != nil {
			return nil, fmt.Errorf("%s.gz: %w", name, err)
		}
	}
	var values []T
	decoder := json.NewDecoder(bufio.NewReader(text))
	for {
		var value T
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			return values, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s, value %d: %w", name, len(values)+1, err)
		}
		values = append(values, value)
	}
}
