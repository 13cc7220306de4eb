package server

import (
	"net"
	"net/http"
)

// port is one of a node's HTTP listeners, with its server.
type port struct {
	net.Listener
	server *http.Server
}

// listen binds --http and then, if set, --couch.
func (c *runConfig) listen() (ports []*port, err error) {
	addresses := []string{c.http}
	if c.couch != "" {
		addresses = append(addresses, c.couch)
	}
	for _, address := range addresses {
		listener, err := net.Listen("tcp", address)
		if err == nil {
			ports = append(ports, &port{Listener: listener})
			err = c.security.checkListener(listener)
		}
		if err != nil {
			closePorts(ports)
			return nil, err
		}
	}
	return ports, nil
}

func closePorts(ports []*port) {
	for _, p := range ports {
		p.Close()
	}
}

// accept serves connections until the server is shut down.
func (p *port) accept() error {
	if p.server.TLSConfig != nil {
		return p.server.ServeTLS(p, "", "") // TLSConfig has the certificate
	}
	return p.server.Serve(p)
}
