// Package catalog lists the kinds of simulated runs. [Menu] returns the choices from which a seed
// draws a run, and [Play] passes a run to the package of its kind.
package catalog
