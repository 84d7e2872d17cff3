package service

import (
	"slices"
	"strings"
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
	commands := make([]string, len(instances))
	for i, instance := range instances {
		if strings.Contains(instance, `\`) { // systemd's escape is the only character of a name that a shell would change
			instance = "'" + instance + "'"
		}
		commands[i] = "raftvip service track " + instance
	}
	return "it only starts " + strings.Join(instances, ", ") + ", and stays up when that server dies",
		"to follow the server itself, in a root shell, run: " + strings.Join(commands, " && ")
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
