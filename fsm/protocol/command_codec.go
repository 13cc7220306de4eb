package protocol

import (
	"encoding/binary"
	"fmt"
	"slices"

	"example.com/gstate/tree"
)

// docs/internals/formats.md specifies the command encoding. Each command has exactly one
// valid encoding, and the decoder rejects all others.
//
// The header is separate from the body so that the body is encoded only once. A
// retry in a new session changes only the header.

// EncodeBody validates t and returns the body of a [KindApply] command. The error
// wraps [tree.ErrInvalid], or [tree.ErrTooLarge] if a limit such as
// [MaxCommandBytes] or [MaxCost] is exceeded.
func EncodeBody(t Transaction) ([]byte, error) { return EncodeBodyInto(nil, t) }

// EncodeBodyInto is like [EncodeBody], but overwrites buf and returns its memory if the body fits.
//
// It is exported for gstate's own packages.
func EncodeBodyInto(buf []byte, t Transaction) ([]byte, error) {
	if err := t.Validate(); err != nil {
		return nil, err
	}
	body := AppendBody(slices.Grow(buf[:0], usualBodyBytes), t)
	if len(body) > MaxCommandBytes-MaxHeaderBytes {
		return nil, fmt.Errorf("%w: command has %d bytes, the limit is %d; split it into several writes", tree.ErrTooLarge, len(body)+MaxHeaderBytes, MaxCommandBytes)
	}
	if len(body) <= MaxCost/maxCostPerByte {
		return body, nil
	}
	if cost := estimateBody(body).Cost; cost > MaxCost {
		return nil, CostError(cost)
	}
	return body, nil
}

// maxCostPerByte bounds the estimated cost of one byte of a valid body. The most costly bytes are the two of an
// operation with neither keys nor a value.
const maxCostPerByte = ByteCost + (OperationCost+ItemCost+ParentCost)/2

// usualBodyBytes is an initial capacity that fits most bodies and saves five
// reallocations.
const usualBodyBytes = 192

// AppendBody is like [EncodeBodyInto], but checks nothing.
func AppendBody(dst []byte, t Transaction) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.Conditions)))
	for _, condition := range t.Conditions {
		dst = appendCondition(dst, condition)
	}
	dst = AppendOperations(dst, t.Operations)
	dst = append(dst, FlagByte(t.HasElse))
	if t.HasElse {
		dst = AppendOperations(dst, t.Else)
	}
	return dst
}

func appendCondition(dst []byte, c Condition) []byte {
	dst = append(dst, byte(c.Kind))
	dst = tree.Internals.AppendPath(dst, c.Path)
	switch {
	case c.Kind == CondFieldsUnmodified:
		dst = appendNames(binary.AppendUvarint(binary.AppendUvarint(dst, c.Revision), c.Stored), c.Fields)
	case c.Kind == CondSearched:
		dst = appendSearched(binary.AppendUvarint(dst, c.Revision), c.Searched)
	case c.Kind.CarriesRevision():
		dst = binary.AppendUvarint(dst, c.Revision)
	case c.Kind == CondEquals:
		dst = tree.Internals.AppendValue(dst, c.Value)
	case c.Kind == CondResult:
		query := c.Query.String()
		dst = binary.AppendUvarint(dst, uint64(len(query)))
		dst = append(append(dst, query...), c.Sum[:]...)
	}
	return dst
}

// protectedPrefix and Operation.Protected precede the kind of an operation, unless that field is 0. So do
// sparesPrefix and Operation.Spares, and keepsPrefix and Operation.Keeps. No operation has two of them.
const protectedPrefix, sparesPrefix, keepsPrefix = 128, 129, 130

// AppendOperations appends the number of operations and their encodings to dst.
func AppendOperations(dst []byte, operations []Operation) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(operations)))
	for _, o := range operations {
		if o.Protected > 0 {
			dst = append(dst, protectedPrefix, o.Protected)
		} else if o.Spares > 0 {
			dst = append(dst, sparesPrefix, byte(o.Spares))
		} else if o.Keeps > 0 {
			dst = append(dst, keepsPrefix, byte(o.Keeps))
		}
		dst = append(dst, byte(o.Kind))
		dst = tree.Internals.AppendPath(dst, o.Path)
		if o.Kind.CarriesValue() {
			dst = tree.Internals.AppendValue(dst, o.Value)
		}
		if o.Keeps.Any() {
			dst = appendNames(dst, o.Omitted)
		}
		switch o.Kind {
		case OpKeepWhile:
			dst = tree.Internals.AppendPath(dst, o.Keeper)
		case OpOnLeave:
			dst = AppendOperations(dst, o.Leave)
		}
	}
	return dst
}

// appendNames appends the names of fields. They are encoded as a path is, but the list may be longer.
func appendNames(dst []byte, names []string) []byte { return tree.Internals.AppendPath(dst, names) }

func (d *Decoder) names() []string {
	return ReadList(d, MaxFields, decodeText)
}

// MaxHeaderBytes is the maximum encoded size of a command without its body.
const MaxHeaderBytes = 2 + 3*binary.MaxVarintLen64

// AppendCommand appends an encoded command to dst and returns the extended slice.
// It does not validate its arguments. The body comes from [EncodeBody],
// [EncodePart], [EncodeRestore] or [EncodeRestoreAt], or is empty for the session
// commands. For the leader's own commands, use
// [EncodeTick], [EncodeRaise] and [EncodeCheckpoint].
func AppendCommand(dst []byte, kind Kind, header Header, body []byte) []byte {
	return AppendAuthoredCommand(dst, kind, header, "", body)
}

// EncodeTick returns an encoded command that advances the replicated clock by
// elapsed milliseconds.
func EncodeTick(elapsed uint64) []byte {
	return AppendCommand(nil, KindTick, Header{}, binary.AppendUvarint(nil, elapsed))
}

// EncodeRaise returns an encoded command that raises the cluster's feature level. A
// replica that does not support the level stops when it applies the command.
func EncodeRaise(level Level) []byte {
	return AppendCommand(nil, KindRaise, Header{}, binary.AppendUvarint(nil, uint64(level)))
}

// Forwardable checks that a leader may propose an encoded command on behalf of
// another node at the given feature level. It returns the errors of [CheckKind], or
// one that wraps [tree.ErrInvalid] for a kind that only the leader may originate.
// Without this check, a deposed leader could forward a tick and expire leases
// early.
func Forwardable(command []byte, level Level) error {
	if err := CheckKind(command, level); err != nil {
		return err
	}
	kind := Kind(command[0])
	if kind.LeaderOnly() {
		return fmt.Errorf("%w: a %v command cannot be forwarded; only the leader may propose it", tree.ErrInvalid, kind)
	}
	return nil
}

// CheckKind checks that a replica at the given feature level supports the kind and
// version of an encoded command. The error wraps [tree.ErrVersion], or
// [tree.ErrInvalid] if the command is shorter than 2 bytes. A leader must check
// before proposing, because a committed command of an unknown kind stops every
// replica.
func CheckKind(command []byte, level Level) error {
	if len(command) < 2 {
		return fmt.Errorf("%w: command of %d bytes is too short for a kind and version", tree.ErrInvalid, len(command))
	}
	kind, version := Kind(command[0]), command[1]
	if kind.Level() > level {
		return fmt.Errorf("%w: command kind %d is not supported", tree.ErrVersion, kind)
	}
	if _, _, authored := cutAuthor(command); version != commandVersion && (!authored || level < StampLevel) {
		return fmt.Errorf("%w: version %[3]d of command kind %[2]d is not supported", tree.ErrVersion, kind, version)
	}
	return nil
}

// DecodeCommand decodes and validates a command written by [AppendCommand]. The
// error wraps [tree.ErrVersion], [tree.ErrCorrupt], [tree.ErrInvalid] or
// [tree.ErrTooLarge]; malformed input never causes a panic. Only Part.Bytes of the
// result shares memory with data.
func DecodeCommand(data []byte) (command Command, err error) {
	if err := new(CommandDecoder).Read(data, &command); err != nil {
		return Command{}, err
	}
	return command, command.ValidateFrom(FromDecoder)
}

// CommandDecoder decodes successive commands and reuses its buffers.
type CommandDecoder struct {
	Decoder
	Conditions []Condition
	Operations []Operation
}

// Read decodes data into the zero command, which it does not validate. Its Conditions and Operations are valid
// only until the next call.
func (c *CommandDecoder) Read(data []byte, command *Command) error {
	if err := CheckKind(data, KnownLevel); err != nil {
		return err
	}
	if _, rest, _ := cutAuthor(data); 2+len(rest) > MaxCommandBytes {
		return fmt.Errorf("%w: command has %d bytes, the limit is %d; split it into several writes", tree.ErrTooLarge, len(data), MaxCommandBytes)
	}
	d := &c.Decoder
	d.Rest, d.Err = data[1:], nil
	command.Kind, command.Header = Kind(data[0]), d.Header()
	switch command.Kind {
	case KindApply:
		c.transaction(command)
	case KindTick:
		command.Elapsed = d.Uvarint()
	case KindRaise:
		command.Raise = Level(d.Uvarint())
	case KindStage:
		command.Part = decodePart(d)
	case KindRestoreAt, KindPrepareRestore:
		command.Point = RestorePoint{Floor: d.Uvarint(), Foreign: d.Flag()}
		fallthrough
	case KindRestore:
		command.Parts = Parts{Restore: d.Uvarint(), Count: d.Uvarint()}
		c.transaction(command)
	case KindRevert, KindPrepareRevert:
		command.Point.Floor, command.Path = d.Uvarint(), d.path()
		fallthrough
	case KindApplyStaged:
		command.Memory, command.Parts = d.Uvarint(), Parts{Restore: d.Uvarint(), Count: d.Uvarint()}
		c.transaction(command)
	case KindCheckpoint:
		command.Agreed = decodeCheckpoint(d)
	}
	command.Actions = d.actions(command.Kind)
	if err := d.End(); err != nil {
		return fmt.Errorf("command: %w", err)
	}
	return nil
}

// transaction reads the transaction of a command, and the key that may follow it.
func (c *CommandDecoder) transaction(command *Command) {
	d := &c.Decoder
	command.Conditions = decodeListInto(c.Conditions, d, MaxOperations, decodeCondition)
	if command.Conditions != nil { // most commands have none
		c.Conditions = command.Conditions
	}
	c.Operations = decodeListInto(c.Operations, d, MaxOperations, DecodeOperation)
	command.Operations, command.HasElse = c.Operations, d.Flag()
	if command.HasElse {
		command.Else = ReadList(d, MaxOperations, DecodeOperation)
	}
	command.Key = d.key()
}

func decodeCondition(d *Decoder) Condition {
	c := Condition{Kind: ConditionKind(d.byte()), Path: d.path()}
	switch {
	case c.Kind == CondFieldsUnmodified:
		c.Revision, c.Stored, c.Fields = d.Uvarint(), d.Uvarint(), d.names()
	case c.Kind == CondSearched:
		c.Revision, c.Searched = d.Uvarint(), decodeSearched(d)
	case c.Kind.CarriesRevision():
		c.Revision = d.Uvarint()
	case c.Kind == CondEquals:
		c.Value = d.value()
	case c.Kind == CondResult:
		c.Query = d.query()
		copy(c.Sum[:], d.Bytes(uint64(len(c.Sum))))
	}
	return c
}

// DecodeOperation reads one operation, with its on-leave operations.
func DecodeOperation(d *Decoder) (o Operation) {
	d.flatOperation(&o)
	switch o.Kind {
	case OpKeepWhile:
		o.Keeper = d.path()
	case OpOnLeave:
		o.Leave = ReadList(d, MaxLeave, DecodeFlatOperation)
	}
	return o
}

// DecodeFlatOperation decodes an operation's kind, path and value, which is all that an
// on-leave operation has. It never recurses, so nested OpOnLeave operations cannot
// exhaust the stack.
func DecodeFlatOperation(d *Decoder) (o Operation) {
	d.flatOperation(&o)
	return o
}

func (d *Decoder) flatOperation(o *Operation) {
	kind, prefix := d.OperationKind()
	o.Kind, o.Protected, o.Spares, o.Keeps = kind, prefix.protected, prefix.spares, prefix.keeps
	o.Path = d.path()
	if o.Kind.CarriesValue() {
		o.Value = d.value()
	}
	if o.Keeps.Any() {
		o.Omitted = d.names()
	}
}

// operationPrefix has the fields that precede the kind of an operation.
type operationPrefix struct {
	protected uint8
	spares    Spare
	keeps     Keep
}

// OperationKind decodes the start of an operation. A prefix that protects nothing is returned as an unknown kind.
func (d *Decoder) OperationKind() (kind OperationKind, prefix operationPrefix) {
	kind = OperationKind(d.byte())
	switch {
	case kind < protectedPrefix || kind > keepsPrefix, len(d.Rest) == 0 || d.Rest[0] == 0:
		return kind, prefix
	case kind == protectedPrefix:
		prefix.protected = d.byte()
	case kind == keepsPrefix:
		prefix.keeps = Keep(d.byte())
	default:
		prefix.spares = Spare(d.byte())
	}
	return OperationKind(d.byte()), prefix
}

// HeaderOf returns the header of an encoded command that has passed [CheckKind]. It is exported for gstate's own packages.
func HeaderOf(command []byte) Header { return (&Decoder{Rest: command[1:]}).Header() }
