package harness

import (
	"time"

	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nodes"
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
