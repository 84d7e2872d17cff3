package conflict_test

// The detector measures its pauses with boottime.Now, which follows virtual time only with this package's init.
import _ "github.com/raftvip/raftvip/internal/testutil/daemontest"
