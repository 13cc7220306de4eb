package cluster

import (
	"context"
	"fmt"
	"net"
)

// DNS returns a function for [Config].Discover that resolves the host in address on
// every call, and returns all its IP addresses with the given port. It suits a
// Kubernetes headless service, such as "gstate.default.svc:7000". The function
// fails with [ErrInvalid] if address is not host:port.
func DNS(address string) func(ctx context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, fmt.Errorf("%w: address %q is not host:port", ErrInvalid, address)
		}
		found, err := net.DefaultResolver.LookupHost(ctx, host)
		for i, ip := range found {
			found[i] = net.JoinHostPort(ip, port)
		}
		return found, err
	}
}
