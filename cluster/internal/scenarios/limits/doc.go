// Package limits tests memory limits and quotas, and that recipes can drain a cluster that has reached
// one.
package limits
