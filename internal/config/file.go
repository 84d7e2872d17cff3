package config

import (
	"strconv"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// trackFile reads a track_file block at the top level.
func (l *loader) trackFile(n *syntax.Node) {
	name, ok := l.trackerName(trackFile, "track_file", n)
	if !ok {
		return
	}
	f := &File{Pos: n.Pos, Name: name, Weight: 1}
	seq := l.seq
	l.block = "track_file " + name
	l.statements(ctxFile, n.Block, f.keywords())
	if !l.written("file") {
		l.errorf(n.Pos, "track_file %s: no file; a line file PATH is required", shorten(name))
	}
	l.trackers[trackFile][name] = &tracker{pos: n.Pos, seq: seq, weight: f.Weight, reverse: f.Reverse}
	l.cfg.TrackedFiles = append(l.cfg.TrackedFiles, f)
}

func (f *File) keywords() keywords {
	return keywords{
		scalar("file", &f.Path, (*loader).path, strconv.Quote),
		weight(&f.Weight, &f.Reverse, trackFile.maxWeight()),
		keyword{name: "init_file", read: f.readInit, text: func() string { return joinWords(strconv.Itoa(f.InitValue), wordIf(f.Overwrite, "overwrite")) }}.shownIf(f.Init),
	}
}

// readInit reads init_file [VALUE] [overwrite].
func (f *File) readInit(l *loader, n *syntax.Node) {
	f.Init, f.InitValue, f.Overwrite = true, 0, false
	args := n.Args()
	if len(args) > 0 && args[0].Text != "overwrite" {
		if v, ok := l.integerWord(n.Pos, "init_file", args[0].Text, -1<<31, 1<<31-1); ok {
			f.InitValue = v
		}
		args = args[1:]
	}
	if len(args) > 0 {
		if f.Overwrite = args[0].Text == "overwrite"; !f.Overwrite {
			l.errorf(n.Pos, "init_file: unknown word %s; only a whole number and overwrite may follow", quoteUnknown(args[0].Text))
		} else if len(args) > 1 {
			l.noMore(n, len(n.Args())-len(args)+1)
		}
	}
}
