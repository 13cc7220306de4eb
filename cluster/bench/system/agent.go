package system

import (
	"context"
	"strings"
)

// App is a record that belongs to one agent. All apps are in one collection.
type App struct {
	Name     string `json:"name"`
	Agent    string `json:"agent"`
	Image    string `json:"image"`
	Replicas int    `json:"replicas"`
	// Issued is when the write of this version began, in Unix microseconds.
	Issued int64 `json:"issued"`
}

// AppStore is a [Member] that serves apps to agents.
type AppStore interface {
	// ServeAgents serves up to the given number of agents at the member's client address, until the process exits.
	ServeAgents(address string, agents int) error
	// PutApp stores an app, and blocks as Write does.
	PutApp(ctx context.Context, app App) error
	// Apps returns all apps, linearizably and without a filter.
	Apps(ctx context.Context) ([]App, error)
}

// Agent receives what a [Remote] watches. Its methods must be safe for concurrent use.
type Agent interface {
	// Connected reports the address of the member that now serves the watch.
	Connected(address string)
	// Receive gets the apps that have changed, or all of the agent's apps if whole is set, as in the first call.
	Receive(apps []App, whole bool)
}

// Remote is a network client of an [AppStore]. It uses one member at a time.
type Remote interface {
	Client
	// Follow watches the apps of the named agent, until ctx is done or the watch cannot resume.
	// No app may be deleted meanwhile.
	Follow(ctx context.Context, name string, agent Agent) error
}

// Dial returns a client with its own connection, which tries the addresses in order. The caller must close it.
type Dial func(addresses []string) (Remote, error)

// Dialer returns the Dial of a system, or nil if its members are no AppStore.
func Dialer(name string) Dial {
	switch {
	case strings.HasPrefix(name, "gstate"):
		return dialGstate
	case name == "etcd":
		return dialEtcd
	}
	return nil
}
