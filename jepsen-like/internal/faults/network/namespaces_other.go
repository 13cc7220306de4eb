//go:build !linux

package network

import "fmt"

// openNamespaces fails, because namespaces need Linux.
func openNamespaces([]string, uint64) (Network, error) {
	return nil, fmt.Errorf("namespaces: %w: they need Linux", ErrUnavailable)
}
