// Package networks runs the scenarios of package progress on simulated machines, with or without TLS.
package networks
