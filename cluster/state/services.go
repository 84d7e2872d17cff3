package state

import (
	"fmt"
	"regexp"
	"slices"
)

// MaxServices limits State.Services.
const MaxServices = 16

// maxServiceName leaves room for the name of the tracking unit. As a count in the pattern, it would cost each process memory.
const maxServiceName = 200

// serviceName leaves out backslashes and wildcards.
var serviceName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.:@-]*$`)

// CheckService returns an error unless name is that of a systemd service, without ".service".
func CheckService(name string) error {
	if len(name) > maxServiceName || !serviceName.MatchString(name) || name[len(name)-1] == '@' {
		return fmt.Errorf("service %.80q: must be the name of a systemd service, such as haproxy or postgresql@15-main", name)
	}
	return nil
}

// A TrackCommand adds a service to State.Services, or removes it.
type TrackCommand struct {
	Service string `json:"service"`
	Tracked bool   `json:"tracked"`
}

func (s *State) track(c TrackCommand) error {
	if err := CheckService(c.Service); err != nil {
		return Refuse(CodeBadRequest, "", "%s", err)
	}
	all := slices.DeleteFunc(slices.Clone(s.Services), func(name string) bool { return name == c.Service })
	if c.Tracked {
		all = append(all, c.Service)
	}
	if len(all) > MaxServices {
		return Refuse(CodeBadRequest, "", "the cluster can track at most %d services", MaxServices)
	}
	s.Services = slices.Sorted(slices.Values(all))
	return nil
}
