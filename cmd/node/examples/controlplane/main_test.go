package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
)

const (
	shop     = "/tenants/acme/apps/shop"
	shopSpec = `{"image":"shop:1","host":"shop.example"}`
)

// fakeDNS is a provider that all instances share.
type fakeDNS struct {
	mu      sync.Mutex
	records map[string]string
	down    bool
	calls   int
}

func (d *fakeDNS) point(ctx context.Context, host, agent string) error {
	if host == "hangs.example" {
		<-ctx.Done()
		return ctx.Err()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls++
	if d.down {
		return errors.New("DNS is down")
	}
	d.records[host] = agent
	return nil
}

func (d *fakeDNS) setDown(down bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.down = down
}

func (d *fakeDNS) lookup(host string) (agent string, calls int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.records[host], d.calls
}

// plane is a control plane with the tenants acme and b.org. Requests go to instance a.
type plane struct {
	*clustertest.Cluster
	t   *testing.T
	api http.Handler
	dns *fakeDNS
}

func runPlane(t *testing.T, instances int, test func(t *testing.T, p plane)) {
	clustertest.Run(t, instances, func(t *testing.T, c *clustertest.Cluster) {
		p := plane{Cluster: c, t: t, dns: &fakeDNS{records: map[string]string{}}}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		for _, id := range c.IDs() {
			s, err := newStore(c.Node(id))
			if err != nil {
				t.Fatal(err)
			}
			if id == "a" {
				p.api = newAPI(s)
			}
			running.Go(func() { _ = controller{s, p.dns}.run(ctx, id) })
		}
		p.request(200, "PUT", "/tenants/acme", "", "")
		p.request(200, "PUT", "/tenants/b.org", "", "")
		c.Advance(5 * time.Second) // the instances divide the partitions
		test(t, p)
	})
}

// request checks the status of a request, and gives the controller time to react.
func (p plane) request(want int, method, target, etag, body string) *httptest.ResponseRecorder {
	p.t.Helper()
	request, response := httptest.NewRequest(method, target, strings.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("If-Match", etag)
	p.api.ServeHTTP(response, request)
	if response.Code != want {
		p.t.Fatalf("%s %s: status %d, want %d: %s", method, target, response.Code, want, response.Body)
	}
	p.Advance(50 * time.Millisecond)
	return response
}

// get decodes a response into body, and returns its ETag.
func (p plane) get(target string, body any) string {
	p.t.Helper()
	response := p.request(200, "GET", target, "", "")
	if err := json.Unmarshal(response.Body.Bytes(), body); err != nil {
		p.t.Fatal(err)
	}
	return response.Header().Get("ETag")
}

// expectShop checks the status of the app shop, and returns its ETag.
func (p plane) expectShop(want status) string {
	p.t.Helper()
	var a app
	etag := p.get(shop, &a)
	if a.Status != want || a.Generation != want.Observed {
		p.t.Fatalf("the app is %+v, want the status %+v", a, want)
	}
	return etag
}

func TestChangeNeedsTheCurrentETag(t *testing.T) {
	runPlane(t, 1, func(t *testing.T, p plane) {
		const next = `{"image":"shop:2","host":"shop.example"}`
		p.request(404, "PUT", "/tenants/nobody/apps/shop", "", shopSpec)
		p.request(400, "PUT", shop, "", `{"image":"shop:1"}`)
		p.request(200, "PUT", shop, "", shopSpec)
		p.request(200, "PUT", "/tenants/acme", "", "")
		stale := p.expectShop(status{Observed: 1, Problem: "no agent is registered"})
		p.request(200, "PUT", "/agents/west", "", "")
		etag := p.expectShop(status{Observed: 1, Agent: "west"})

		p.request(409, "PUT", shop, "", next)
		p.request(412, "PUT", shop, stale, next)
		p.request(412, "PUT", shop, stale, shopSpec)
		p.request(400, "PUT", shop, "ETAG", next)
		p.request(400, "PUT", shop, etag, `{"image":"shop:2","host":"other.example"}`)
		p.request(200, "PUT", shop, etag, next)
		p.expectShop(status{Observed: 2, Agent: "west"})
	})
}

func TestHostStaysTakenUntilTheFinalizerSucceeds(t *testing.T) {
	runPlane(t, 1, func(t *testing.T, p plane) {
		const rival, rivalSpec = "/tenants/b.org/apps/shop", `{"image":"rival:1","host":"SHOP.example"}`
		p.request(200, "PUT", "/agents/west", "", "")
		p.request(200, "PUT", shop, "", shopSpec)
		p.dns.setDown(true)
		p.request(202, "DELETE", shop, "", "")
		p.Advance(time.Second)
		p.request(400, "PUT", shop, p.expectShop(status{Observed: 1, Agent: "west"}), shopSpec)
		p.request(409, "PUT", rival, "", rivalSpec)

		p.dns.setDown(false)
		p.Advance(3 * time.Second)
		p.request(404, "GET", shop, "", "")
		if agent, _ := p.dns.lookup("shop.example"); agent != "" {
			t.Errorf("the host still points to %s", agent)
		}
		p.request(200, "PUT", rival, "", rivalSpec)
	})
}

func TestFailureIsReportedAndBacksOff(t *testing.T) {
	runPlane(t, 1, func(t *testing.T, p plane) {
		p.dns.setDown(true)
		p.request(200, "PUT", "/agents/west", "", "")
		p.request(200, "PUT", shop, "", shopSpec)
		for range 10 {
			p.request(200, "PUT", "/agents/west", "", "")
			p.Advance(time.Second)
		}
		p.expectShop(status{Observed: 1, Agent: "west", Problem: "DNS is down"})
		if _, calls := p.dns.lookup("shop.example"); calls < 7 || calls > 8 {
			t.Errorf("%d calls, want 7 or 8 with delays that double from at most 100 ms", calls)
		}
		p.dns.setDown(false)
		for range 13 { // the eighth delay is at most 12.8 s
			p.request(200, "PUT", "/agents/west", "", "")
			p.Advance(time.Second)
		}
		p.expectShop(status{Observed: 1, Agent: "west"})
	})
}

func TestTimeoutIsRecorded(t *testing.T) {
	runPlane(t, 1, func(t *testing.T, p plane) {
		p.request(200, "PUT", "/agents/west", "", "")
		p.request(200, "PUT", shop, "", `{"image":"shop:1","host":"hangs.example"}`)
		p.Advance(callTimeout)
		p.expectShop(status{Observed: 1, Agent: "west", Problem: context.DeadlineExceeded.Error()})
	})
}

func TestAppsLeaveAVanishedAgentAlthoughAnInstanceDies(t *testing.T) {
	runPlane(t, 3, func(t *testing.T, p plane) {
		const count = 12
		expectAllOn := func(agent string) {
			t.Helper()
			var list listing
			if p.get("/apps?agent="+agent, &list); len(list.Apps) != count {
				t.Fatalf("%s has %d apps, want %d: %+v", agent, len(list.Apps), count, list.Apps)
			}
			for key, a := range list.Apps {
				if got, _ := p.dns.lookup(a.Spec.Host); got != agent {
					t.Errorf("the host of %s points to %q, want %s", key, got, agent)
				}
			}
		}
		p.request(200, "PUT", "/agents/west", "", "")
		for i := range count {
			target := fmt.Sprintf("/tenants/%s/apps/app%d", []string{"acme", "b.org"}[i%2], i)
			p.request(200, "PUT", target, "", fmt.Sprintf(`{"image":"app:1","host":"%d.example"}`, i))
		}
		p.request(200, "PUT", "/agents/east", "", "")
		expectAllOn("west")

		p.Kill("c")
		for range 3 {
			p.Advance(agentTTL / 2)
			p.request(200, "PUT", "/agents/east", "", "")
		}
		expectAllOn("east")
	})
}
