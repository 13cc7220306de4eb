// Package leases checks that leases never expire early, and expire late only within the documented
// bounds.
package leases
