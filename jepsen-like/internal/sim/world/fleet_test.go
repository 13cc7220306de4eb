package world

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// inFleet runs a test on three nodes that are ready.
func inFleet(t *testing.T, test func(t *testing.T, f *Fleet, clients *http.Client)) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFleet(New(t, ShortRun(1), NoBug, nil))
		transport := f.Transport()
		defer func() {
			transport.CloseIdleConnections()
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		}()
		for _, id := range f.IDs() {
			if err := f.Start(id); err != nil {
				t.Fatal(err)
			}
		}
		f.AwaitLeader()
		test(t, f, &http.Client{Transport: transport})
	})
}

// watchOn opens a watch and reads its first event.
func watchOn(t *testing.T, clients *http.Client, id string) *bufio.Reader {
	t.Helper()
	query := url.Values{"query": {`{"_": "$key"}`}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+id+"/v1/watch?"+query.Encode(), nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := clients.Do(request)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response, err)
	}
	lines := bufio.NewReader(response.Body)
	nextEvent(t, lines)
	return lines
}

// nextEvent reads to the end of an event.
func nextEvent(t *testing.T, lines *bufio.Reader) {
	t.Helper()
	for line := "first"; line != "\n"; {
		var err error
		if line, err = lines.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
	}
}

func insert(ctx context.Context, clients *http.Client, id, item string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+id+"/v1/state/"+item, bytes.NewReader([]byte("1")))
	if err != nil {
		return err
	}
	response, err := clients.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return errors.New(response.Status)
	}
	return nil
}

func TestKilledNodeResetsConnections(t *testing.T) {
	inFleet(t, func(t *testing.T, f *Fleet, clients *http.Client) {
		events := watchOn(t, clients, "a")
		if err := f.Kill("a"); err != nil || f.Running("a") {
			t.Fatalf("running %v, %v", f.Running("a"), err)
		}
		if _, err := events.ReadString('\n'); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the watch ends with %v", err)
		}
		err := insert(t.Context(), clients, "a", "x")
		if opening, ok := errors.AsType[*net.OpError](err); !ok || opening.Op != "dial" || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a request ends with %v", err)
		}
		if err := f.Start("a"); err != nil || !f.Running("a") {
			t.Errorf("running %v, %v", f.Running("a"), err)
		}
		if err := insert(t.Context(), clients, "a", "x"); err != nil {
			t.Errorf("after its start: %v", err)
		}
		if crashes := f.Crashes(); len(crashes) > 0 {
			t.Errorf("a kill counts as a crash: %v", crashes)
		}
	})
}

func TestPausedNodeMakesNoProgress(t *testing.T) {
	inFleet(t, func(t *testing.T, f *Fleet, clients *http.Client) {
		events := watchOn(t, clients, "a")
		if err := f.Pause("a"); err != nil || f.Running("a") {
			t.Fatalf("running %v, %v", f.Running("a"), err)
		}
		began := time.Now()
		time.AfterFunc(10*time.Second, func() { _ = f.Resume("a") })
		if err := insert(t.Context(), clients, "b", "x"); err != nil || time.Since(began) > 5*time.Second {
			t.Errorf("the others: %v after %v", err, time.Since(began))
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := insert(short, clients, "a", "y"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a request to the paused node ends with %v", err)
		}
		nextEvent(t, events)
		if took := time.Since(began); took < 10*time.Second || took > 11*time.Second {
			t.Errorf("the watch continued after %v", took)
		}
		if err := insert(t.Context(), clients, "a", "z"); err != nil || !f.Running("a") {
			t.Errorf("when it is resumed: %v, running %v", err, f.Running("a"))
		}
	})
}

func TestPausedNodeCanBeKilled(t *testing.T) {
	inFleet(t, func(t *testing.T, f *Fleet, clients *http.Client) {
		for _, change := range []func(string) error{f.Pause, f.Kill, f.Resume, f.Pause, f.Start} {
			if err := change("a"); err != nil {
				t.Fatal(err)
			}
		}
		if err := insert(t.Context(), clients, "a", "x"); err != nil || !f.Running("a") {
			t.Errorf("%v, running %v", err, f.Running("a"))
		}
	})
}

func TestOpenFailureIsCrash(t *testing.T) {
	inFleet(t, func(t *testing.T, f *Fleet, _ *http.Client) {
		if err := f.Kill("a"); err != nil {
			t.Fatal(err)
		}
		f.Dirs = map[string]string{"a": os.Args[0]}
		if err := f.Start("a"); err != nil || f.Running("a") {
			t.Errorf("running %v, %v", f.Running("a"), err)
		}
		if crashes := f.Crashes(); len(crashes) != 1 || crashes[0].Node != "a" || !strings.Contains(crashes[0].Status, os.Args[0]) {
			t.Errorf("crashes %v", crashes)
		}
	})
}
