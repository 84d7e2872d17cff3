package syntax

import "strconv"

// A Tree is a configuration file after preprocessing: comments removed, definitions expanded,
// conditional lines chosen and includes read.
type Tree struct {
	// Files are the files read, the main one first, each once.
	Files []string
	// Main is the text of the main file.
	Main  []byte
	Nodes []*Node
	// absoluteIncludes are the lines with an include that does not depend on the place of its file.
	absoluteIncludes []Pos
}

// A Node is one statement: a line's words and, if braces follow, a block. Text that comes from a
// definition has the position where the definition is used.
type Node struct {
	Pos Pos
	// Words has the keyword first and is never empty.
	Words []Word
	// Raw is the statement's text as SplitCommand needs it: comments removed and
	// definitions expanded, quotes and backslashes as written.
	Raw string
	// HasBlock is true if braces follow, even empty ones.
	HasBlock bool
	Block    []*Node
	// End is the position of the closing brace.
	End Pos
}

// Keyword returns the first word.
func (n *Node) Keyword() string { return n.Words[0].Text }

// Args returns the words after the keyword.
func (n *Node) Args() []Word { return n.Words[1:] }

// A Word is one blank-separated or double-quoted word. A quoted word has no
// quotes in Text; backslashes are as written (see SplitCommand for the
// keywords that give them a meaning).
type Word struct {
	Pos    Pos
	Text   string
	Quoted bool
}

// A Problem is something wrong with the syntax. An error, the zero value of
// Warning, means that the tree may not be what the author meant.
type Problem struct {
	Pos     Pos
	Warning bool
	Message string
}

// A Pos is a position in a configuration file. The zero Pos means unknown.
type Pos struct {
	File string
	Line int // the first line is 1; 0 means the whole file
}

// String returns "file:line", "file" if the line is unknown, or "-" if the position is unknown.
func (p Pos) String() string {
	switch {
	case p.File == "":
		return "-"
	case p.Line == 0:
		return p.File
	}
	return p.File + ":" + strconv.Itoa(p.Line)
}
