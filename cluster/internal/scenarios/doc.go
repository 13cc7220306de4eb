// Package scenarios holds the helpers that the tests of whole clusters share. The tests are in its
// subdirectories, one for each subject, and run on package testcluster or clustertest. A helper that
// only one subject needs belongs beside its tests.
package scenarios
