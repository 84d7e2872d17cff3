package configfile

import (
	"errors"
	"reflect"
	"strings"

	"github.com/raftvip/raftvip/internal/doctor"
)

// maxDrift limits the differences reported to raftvip doctor.
const maxDrift = 10

// OnDisk inspects the file as the next reload or start would read it.
func (f *File) OnDisk(s Settings) *doctor.File {
	c, path, err := s.LoadConfig()
	out := &doctor.File{Path: doctor.Clean(path)}
	if err != nil {
		out.Error, out.Errors = doctor.Clean(err.Error()), 1
		if bad, ok := errors.AsType[*ConfigError](err); ok {
			lines := strings.Split(bad.Error(), "\n")
			out.Error, out.Errors = doctor.Clean(lines[0]), len(lines)
		}
	} else {
		out.Unread = !reflect.DeepEqual(c, f.Config())
	}
	for _, text := range f.Drift() {
		if len(out.Drift) < maxDrift {
			out.Drift = append(out.Drift, doctor.Clean(text))
		}
	}
	return out
}
