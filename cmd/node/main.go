package main

import (
	"example.com/gstate/cmd/node/internal/app"
)

func main() { app.Main() }
