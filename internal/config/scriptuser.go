package config

import (
	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/script"
)

// warnIfGroupNeeded reports a numeric user that cannot run without a group. It only warns, because
// 1.1.0 starts with such a file.
func (l *loader) warnIfGroupNeeded(pos syntax.Pos, keyword, user, group string) {
	if l.needsGroup(user, group) {
		l.warnf(pos, "%s %s: %v", keyword, shorten(user), script.ErrNeedsGroup)
	}
}

func (l *loader) needsGroup(user, group string) bool {
	userAlone := user != "" && group == ""
	return userAlone && l.opt.NeedsGroup != nil && l.opt.NeedsGroup(user)
}
