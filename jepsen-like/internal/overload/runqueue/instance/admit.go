//go:build !othercommit

package main

import library "example.com/gstate/cluster/service"

func init() { admit = library.Admit }
