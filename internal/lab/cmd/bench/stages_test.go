package main

import (
	"reflect"
	"testing"
)

func TestStagesCountFromTheLastKillOnAnyMachine(t *testing.T) {
	got := parseStages(`1798633400.000000 lb1 raftvip[1]: msg_id=RV0181
1798633401.000000 lb1 systemd[1]: haproxy.service: Sent signal SIGKILL to main process 7
1798633401.002000 lb1 systemd[1]: haproxy.service: Main process exited
1798633401.015000 lb1 raftvip[1]: msg_id=RV0256
                                  msg_id=RV0181
1798633402.000000 lb1 raftvip[1]: msg_id=RV0181
1798633403.030000 lb1 raftvip[1]: msg_id=RV0181
1798633401.020000 lb2 raftvip[1]: msg_id=RV0181
1798633403.000000 lb2 systemd[1]: haproxy.service: Sent signal SIGKILL to main process 7
`)
	if want := (stageTimes{{2 * ms}, {15 * ms}, {20 * ms, 30 * ms}}); !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
