package announce

import (
	"bytes"
	"encoding/json"
	"os"
	"testing"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// Each message in the description is one.
func TestDocumentedMessagesAreValid(t *testing.T) {
	text, err := os.ReadFile("../../docs/announce.md")
	if err != nil {
		t.Fatal(err)
	}
	asked := make(map[message.Verb]bool)
	for line := range bytes.Lines(text) {
		if !bytes.HasPrefix(line, []byte("{")) {
			continue
		}
		var into any = &message.Answer{}
		if bytes.Contains(line, []byte(`"do":`)) {
			into = &message.Request{}
		}
		d := json.NewDecoder(bytes.NewReader(line))
		d.DisallowUnknownFields()
		if err := d.Decode(into); err != nil {
			t.Errorf("%s: %v", line, err)
		}
		if r, ok := into.(*message.Request); ok {
			asked[r.Do] = true
		}
	}
	for _, verb := range []message.Verb{message.Hello, message.Preflight, message.Observe, message.Ensure, message.Release, message.Lease} {
		if !asked[verb] {
			t.Errorf("no example of %s", verb)
		}
	}
}
