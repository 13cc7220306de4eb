package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"

	"example.com/gstate/tree"
)

// plights are what the user of a demo does to its members.
type plights struct {
	mu struct {
		sync.Mutex
		members map[string]*plight
		// hush ends the traffic, nil without any.
		hush context.CancelFunc
	}
	traffic sync.WaitGroup
}

// plight is what was done to one member. It is told as JSON, with the names of the
// faults that can be done to it on this system.
type plight struct {
	instance *instance
	Killed   bool  `json:"kill"`
	Cut      bool  `json:"cut"`
	Paused   *bool `json:"pause,omitempty"`
}

func newPlights(instances []*instance) *plights {
	f := &plights{}
	f.mu.members = make(map[string]*plight)
	for _, i := range instances {
		f.mu.members[i.id] = &plight{instance: i}
		if canPause {
			f.mu.members[i.id].Paused = new(bool)
		}
	}
	return f
}

// tell answers with what was done to whom.
func (f *plights) tell(w http.ResponseWriter, _ *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"members": f.mu.members, "traffic": f.mu.hush != nil})
}

// maxOrder is far more than an order has.
const maxOrder = 1 << 10

// change does something to a member, or takes it back.
func (f *plights) change(w http.ResponseWriter, r *http.Request) {
	var order struct {
		Member, Fault string
		On            bool
	}
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxOrder)).Decode(&order)
	if err == nil {
		err = f.do(order.Member, order.Fault, order.On)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	f.tell(w, r)
}

// do does what is not yet so.
func (f *plights) do(member, fault string, on bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.mu.members[member]
	switch {
	case fault == "traffic":
		f.write(on)
	case p == nil:
		return errors.New("no such node: " + member)
	case fault == "kill" && on != p.Killed:
		return p.kill(on)
	case fault == "pause" && p.Paused != nil && !p.Killed && on != *p.Paused:
		*p.Paused = on
		return p.instance.process.pause(on)
	case fault == "cut" && !p.Killed && on != p.Cut:
		p.Cut = on
		return p.instance.process.cut(on)
	}
	return nil
}

// kill kills the member, or starts it again as if nothing had happened to it.
func (p *plight) kill(on bool) error {
	if on {
		p.instance.process.kill()
	} else if err := p.instance.start(); err != nil {
		return err
	}
	p.Killed, p.Cut = on, false
	if p.Paused != nil {
		*p.Paused = false
	}
	return nil
}

// write lets each instance write all the time, one goroutine each, or ends that.
func (f *plights) write(on bool) {
	if f.mu.hush != nil {
		f.mu.hush()
		f.mu.hush = nil
	}
	if !on {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.mu.hush = cancel
	for _, p := range f.mu.members {
		f.traffic.Go(func() { p.instance.writeOn(ctx) })
	}
}

// writeOn counts in an item of the instance's own until ctx ends.
func (i *instance) writeOn(ctx context.Context) {
	wait := writePause
	for n := 1; pause(ctx, wait) == nil; n++ {
		wait = writePause
		if _, err := i.write(ctx, http.MethodPut, tree.Path{"traffic", i.id}, strconv.Itoa(n)); err != nil {
			wait = refusedPause
		}
	}
}

// undo ends the traffic, and lets those go on that are paused: they could not stop. Who
// asks for something from then on finds no member: it would come back to life while the
// others stop.
func (f *plights) undo() {
	defer f.traffic.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.write(false)
	for _, p := range f.mu.members {
		if p.Paused != nil && *p.Paused {
			_ = p.instance.process.pause(false) // who is gone has stopped
		}
	}
	f.mu.members = nil
}

// cut cuts the child off from the other members, or connects it again.
func (p *process) cut(on bool) error {
	order := connectOrder
	if on {
		order = cutOrder
	}
	_, err := io.WriteString(p.input, order+"\n")
	return err
}
