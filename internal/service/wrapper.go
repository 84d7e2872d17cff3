package service

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
)

// Debian's postfix and postgresql are wrappers. Such a unit runs nothing, and starts instances of its template, which run the servers.

func (u Unit) outlivesItsServer() bool { return u.RemainAfterExit || u.Type == "oneshot" }

// Wrapped returns the instances that the named service starts, if it is a wrapper.
func (u Unit) Wrapped(name string) (instances []string) {
	if !u.outlivesItsServer() {
		return nil
	}
	for _, wanted := range u.Wants {
		if instance, isService := strings.CutSuffix(wanted, ".service"); isService && strings.HasPrefix(instance, name+"@") {
			instances = append(instances, instance)
		}
	}
	slices.Sort(instances)
	return instances
}

// WrapperCaveat is the result of Unit.Caveat for a wrapper.
func WrapperCaveat(instances []string) (why, fix string) {
	why = "it only starts " + strings.Join(instances, ", ") + ", and stays up when that server dies"
	commands := make([]string, len(instances))
	for i, instance := range instances {
		if state.CheckService(instance) != nil { // such as a name with systemd's escape
			return why, "raftvip cannot track " + instance + ", so check its port instead: raftvip set --check tcp://127.0.0.1:PORT"
		}
		commands[i] = "raftvip service track " + instance
	}
	return why, "to follow the server itself, in a root shell, run: " + strings.Join(commands, " && ")
}

// Wrapped is Unit.Wrapped by systemd's last answer. It does not ask systemd.
func (t *Tracker) Wrapped(name string) []string {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.all[name]; s != nil {
		return s.answer.Wrapped(name)
	}
	return nil
}
