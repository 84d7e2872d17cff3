package wait

import (
	"testing"
	"time"
)

func TestAlarmRingsOnceAtItsTime(t *testing.T) {
	a, err := NewAlarm()
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	a.Set(time.Hour)
	a.Set(20 * time.Millisecond)
	a.Wait()
	if took := time.Since(began); took < 20*time.Millisecond {
		t.Errorf("it rang after %v", took)
	}
	rang := make(chan struct{})
	a.Set(time.Hour)
	go func() { a.Wait(); close(rang) }()
	select {
	case <-rang:
		t.Error("it rang again")
	case <-time.After(20 * time.Millisecond):
	}
	a.Set(0)
	<-rang
}
