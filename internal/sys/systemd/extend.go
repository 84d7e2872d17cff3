package systemd

import (
	"fmt"
	"time"
)

// Extend makes the present start or stop time out no sooner than this long from now.
func (Socket) Extend(by time.Duration) { notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", by.Microseconds())) }
