//go:build !unix

package scheduling

// canPoll is false, so the poller gets no sockets, and nothing calls the functions below.
const canPoll = false

type pollSet struct{}

func newPollSet(int) pollSet { return pollSet{} }

func (*pollSet) poll([]*socket) {}

func (*pollSet) ready(int) bool { return true }
