// Package frameworks tests package service with real chi, Gin and gRPC servers. It is a module of its own, so that
// the library depends on none of them.
package frameworks
