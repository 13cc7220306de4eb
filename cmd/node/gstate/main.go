// Command gstate is the gstate server and its command-line client. It is the same
// program as [example.com/gstate/cmd/node], which documents it, under a name that does
// not shadow Node.js:
//
//	go install ./cmd/node/gstate
package main

import "example.com/gstate/cmd/node/internal/app"

func main() { app.Main() }
