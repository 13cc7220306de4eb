// Package records tests the typed calls on a record that has collections below it.
package records
