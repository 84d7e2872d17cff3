package beat

import (
	"io"
	"slices"
	"testing"
)

// A backlog is a Conn on which beats have queued up. It records the numbers of the replies.
type backlog struct{ beats, replies []uint64 }

func (b *backlog) Receive() ([]byte, error) {
	if len(b.beats) == 0 {
		return nil, io.EOF
	}
	seq := b.beats[0]
	b.beats = b.beats[1:]
	return AppendBatch(nil, Batch{Seq: seq, Groups: []GroupTerm{{"g", 1}}}), nil
}

func (b *backlog) Send(reply []byte) error {
	var a Answer
	err := parseAnswer(reply, &a)
	b.replies = append(b.replies, a.Seq)
	return err
}

func (*backlog) Close() error { return nil }

func TestRepeatedBeatIsAnsweredWithoutAskingTheGroups(t *testing.T) {
	beats := []uint64{1, 1, 1, 2, 2}
	conn, asked := &backlog{beats: beats}, 0
	err := Serve(conn, func(GroupTerm) Result { asked++; return Result{} })
	if err != io.EOF || asked != 2 || !slices.Equal(conn.replies, beats) {
		t.Errorf("replies %v after %d questions to the group: %v", conn.replies, asked, err)
	}
}
