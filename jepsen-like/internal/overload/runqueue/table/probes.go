package table

import (
	"context"
	"net/http"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
	"example.com/gstate/transport/certs"
)

const (
	// probePeriod and probeLimit are the period and the timeout in the Kubernetes manifests.
	probePeriod, probeLimit = 2 * time.Second, 6 * time.Second
	// probeTimeout is long, so that the duration of a probe is measured and not cut off.
	probeTimeout = 10 * time.Second
)

// probe is the result of one readiness probe.
type probe struct {
	took  time.Duration
	ready bool
}

// runProbes probes an instance until ctx is done. Like the kubelet, it opens a new connection each time.
func runProbes(ctx context.Context, in *instance) (probes []probe, err error) {
	dir, err := certs.OpenFolder(in.Certificates, func(error) {})
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: dir.Credentials().ClientConfig(), DisableKeepAlives: true}
	client := &http.Client{Transport: transport, Timeout: probeTimeout}
	ticks := time.NewTicker(probePeriod)
	defer ticks.Stop()
	for wait.On(ctx, ticks.C) {
		began := time.Now()
		response, err := client.Get("https://" + in.Probes + "/readyz")
		probes = append(probes, probe{time.Since(began), err == nil && response.StatusCode == http.StatusOK})
		if err == nil {
			response.Body.Close()
		}
	}
	return probes, nil
}
