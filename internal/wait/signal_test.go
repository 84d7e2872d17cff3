package wait

import "testing"

func TestSignalWakesEverySubscriberOnce(t *testing.T) {
	var first, second Signal
	direct, chained := make(Token, 1), make(Token, 1)
	first.Subscribe(direct)
	first.Subscribe(&second)
	second.Subscribe(chained)

	second.Notify()
	if len(direct) != 0 || len(chained) != 1 {
		t.Errorf("the second signal left %d and %d tokens, want 0 and 1", len(direct), len(chained))
	}
	<-chained
	first.Notify()
	first.Notify() // no subscriber reads, and the writer goes on
	if len(direct) != 1 || len(chained) != 1 {
		t.Errorf("the first signal left %d and %d tokens, want 1 and 1", len(direct), len(chained))
	}
}
