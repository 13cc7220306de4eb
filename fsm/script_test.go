package fsm

import (
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

var update = flag.Bool("update", false, "rewrite the outputs in testdata/script")

// A script consists of blocks separated by blank lines. A block has input lines, the line "----"
// and the expected output. Lines that begin with # are comments. The first other line is the verb;
// see scriptRun for the verbs and scriptRun.command for the commands of an entry.
const outputMark = "----"

// block is one step of a script.
type block struct {
	input  []string
	output string
}

func TestScriptsMatchGoldenOutput(t *testing.T) {
	files, err := filepath.Glob("testdata/script/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d scripts: %v", len(files), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) { runScriptFile(t, file) })
	}
}

func runScriptFile(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	run := newScriptRun(t)
	var rewritten []string
	for _, b := range parseScript(t, string(text)) {
		got := strings.TrimRight(run.step(b.lines()), "\n")
		if got != b.output && !*update {
			t.Errorf("%s\ngot:\n%s\nwant:\n%s", strings.Join(b.input, "\n"), got, b.output)
		}
		rewritten = append(rewritten, strings.Join(append(b.input, outputMark, got), "\n"))
	}
	if !*update {
		return
	}
	if err := os.WriteFile(file, []byte(strings.Join(rewritten, "\n\n")+"\n"), 0o666); err != nil {
		t.Fatal(err)
	}
}

func parseScript(t *testing.T, text string) []block {
	var blocks []block
	for part := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		input, output, found := strings.Cut(part, outputMark)
		if !found {
			t.Fatalf("a block without %s:\n%s", outputMark, part)
		}
		blocks = append(blocks, block{
			input:  strings.Split(strings.TrimSpace(input), "\n"),
			output: strings.Trim(output, "\n"),
		})
	}
	return blocks
}

// lines returns the input without comments.
func (b block) lines() []string {
	var lines []string
	for _, line := range b.input {
		if !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

// scriptCommand is an encoded command together with what is needed to explain its result.
type scriptCommand struct {
	encoded     []byte
	opens       string
	transaction protocol.Transaction
}

// command parses one line of an entry:
//
//	open NAME                 opens a session, which scripts call NAME
//	resolve NAME.SEQUENCE     resolves a command of that session
//	tick MILLISECONDS         advances the clock
//	raise LEVEL               raises the feature level
//	refresh NAME, leave NAME  renew or revoke the lease of that session
//	@NAME.SEQUENCE/FLOOR ...  a command of that session; without /FLOOR it is 1
//	...                       a command of the default session
//	raw HEX                   any bytes
//
// The dots are "if" conditions and operations, separated by "; ". The operations after a lone
// "else" form the else branch. On-leave operations are separated by " & ".
func (r *scriptRun) command(line string) scriptCommand {
	verb, rest, _ := strings.Cut(line, " ")
	switch {
	case verb == "open":
		return scriptCommand{encoded: openCommand(), opens: rest}
	case verb == "resolve":
		name, sequence, _ := strings.Cut(rest, ".")
		header := protocol.Header{Session: r.sessions[name], Sequence: r.number(sequence)}
		return scriptCommand{encoded: protocol.AppendCommand(nil, protocol.KindResolve, header, nil)}
	case verb == "tick":
		return scriptCommand{encoded: protocol.EncodeTick(r.number(rest))}
	case verb == "raise":
		return scriptCommand{encoded: protocol.EncodeRaise(protocol.Level(r.number(rest)))}
	case verb == "refresh":
		return scriptCommand{encoded: protocol.AppendCommand(nil, protocol.KindRefresh, protocol.Header{Session: r.sessions[rest]}, nil)}
	case verb == "leave":
		return scriptCommand{encoded: protocol.AppendCommand(nil, protocol.KindLeave, protocol.Header{Session: r.sessions[rest]}, nil)}
	case verb == "raw":
		data, err := hex.DecodeString(strings.ReplaceAll(rest, " ", ""))
		r.must(err)
		return scriptCommand{encoded: data}
	}
	var c scriptCommand
	header := r.header(&line)
	for part := range strings.SplitSeq(line, "; ") {
		demand, isCondition := strings.CutPrefix(part, "if ")
		switch t := &c.transaction; {
		case isCondition:
			t.Conditions = append(t.Conditions, r.condition(demand))
		case part == "else":
			t.HasElse = true
		case t.HasElse:
			t.Else = append(t.Else, r.operation(part))
		default:
			t.Operations = append(t.Operations, r.operation(part))
		}
	}
	c.encoded = transactionCommand(header, c.transaction)
	return c
}

// header consumes "@NAME.SEQUENCE/FLOOR " from the line. A line without it gets the next sequence
// number of the default session, with no other result outstanding.
func (r *scriptRun) header(line *string) protocol.Header {
	text, ok := strings.CutPrefix(*line, "@")
	if !ok {
		r.sequence++
		return protocol.Header{Session: r.sessions[ownSession], Sequence: r.sequence, Floor: r.sequence}
	}
	text, *line, _ = strings.Cut(text, " ")
	name, numbers, _ := strings.Cut(text, ".")
	sequence, floor, given := strings.Cut(numbers, "/")
	if !given {
		floor = "1"
	}
	return protocol.Header{Session: r.sessions[name], Sequence: r.number(sequence), Floor: r.number(floor)}
}

func (r *scriptRun) number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	r.must(err)
	return n
}

// condition parses "kind path rest". For a result condition, rest is the query relative to path, "
// = ", and the expected result or "nothing".
func (r *scriptRun) condition(text string) protocol.Condition {
	word, path, rest := r.words(text)
	kind, known := protocol.ConditionKindOf(word)
	if !known {
		r.must(fmt.Errorf("unknown condition %q", word))
	}
	c := protocol.Condition{Kind: kind, Path: parsePath(r.t, path)}
	switch {
	case kind.CarriesRevision():
		c.Revision = r.number(rest)
	case kind == protocol.CondEquals:
		c.Value = parseValue(r.t, rest)
	case kind == protocol.CondResult:
		form, result, _ := strings.Cut(rest, " = ")
		query, err := tree.ParseQuery([]byte(form))
		r.must(err)
		c.Query, c.Path = query.At(c.Path), nil
		c.Sum = protocol.SumResult(tree.NullValue(), false)
		if result != "nothing" {
			c.Sum = protocol.SumResult(parseValue(r.t, result), true)
		}
	}
	return c
}

func (r *scriptRun) operation(text string) protocol.Operation {
	word, path, rest := r.words(text)
	kind, known := protocol.OperationKindOf(word)
	if !known {
		r.must(fmt.Errorf("unknown operation %q", word))
	}
	o := protocol.Operation{Kind: kind, Path: parsePath(r.t, path)}
	switch {
	case kind == protocol.OpKeepWhile:
		o.Keeper = parsePath(r.t, rest)
	case kind == protocol.OpOnLeave && rest != "":
		for part := range strings.SplitSeq(rest, " & ") {
			o.Leave = append(o.Leave, r.operation(part))
		}
	case kind.CarriesValue():
		o.Value = parseValue(r.t, rest)
	}
	return o
}

// words splits "verb path rest". The root is written as a single dot.
func (r *scriptRun) words(text string) (verb, path, rest string) {
	verb, rest, _ = strings.Cut(text, " ")
	path, rest, _ = strings.Cut(rest, " ")
	if path == "" {
		r.must(errors.New("no path: " + text))
	}
	return verb, strings.TrimPrefix(path, "."), rest
}

func (r *scriptRun) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}
