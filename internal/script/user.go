package script

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
)

// DefaultUser is the user that scripts run as if none is configured and it exists
// (keepalived.conf(5), script_user).
const DefaultUser = "keepalived_script"

// errNoDefaultUser refuses to run a script as root when no setting asks for that.
var errNoDefaultUser = errors.New("no user to run it as: enable_script_security is set, script_user is not, " +
	"and user " + DefaultUser + " does not exist")

// ErrNeedsGroup means that a numeric user has no entry from which its group could be read.
var ErrNeedsGroup = errors.New("not in /etc/passwd, so its scripts cannot run; write its group too: UID GID")

// An Identity is the user and the groups that a script runs as.
type Identity struct {
	User   string // name, for messages
	UID    int
	GID    int
	Groups []int // supplementary; meaningless if Own
	// Own marks the daemon's own identity, which needs no change of user.
	Own bool
}

// LookupIdentity returns the identity of a user and a group, both by name or
// number. Without a group it is the user's own. Supplementary groups are those
// the user has after a login, so that a check may, for example, use a socket
// that is open to a group. (keepalived gives none unless told to.)
//
// The static program reads only /etc/passwd and /etc/group. A user from LDAP is therefore given
// by number, with a group, and gets no supplementary groups.
func LookupIdentity(userName, groupName string) (Identity, error) {
	u, err := user.Lookup(userName)
	if uid, numeric := parseID(userName); numeric && isUnlisted(err) {
		if u, err = user.LookupId(strconv.FormatUint(uint64(uid), 10)); isUnlisted(err) {
			return unlistedIdentity(userName, int(uid), groupName)
		}
	}
	if err != nil {
		return Identity{}, fmt.Errorf("look up user %s: %w", userName, err)
	}
	id := Identity{User: u.Username}
	if id.UID, err = strconv.Atoi(u.Uid); err != nil {
		return Identity{}, fmt.Errorf("user %s: %w", userName, err)
	}
	if groupName == "" {
		id.GID, err = strconv.Atoi(u.Gid)
	} else {
		id.GID, err = lookupGID(groupName)
	}
	if err != nil {
		return Identity{}, fmt.Errorf("user %s: %w", userName, err)
	}
	id.Own = id.UID == os.Geteuid() && id.GID == os.Getegid()
	if id.Own {
		return id, nil
	}
	groups, err := u.GroupIds()
	if err != nil {
		return Identity{}, fmt.Errorf("look up groups of user %s: %w", userName, err)
	}
	for _, g := range groups {
		if n, err := strconv.Atoi(g); err == nil && !slices.Contains(id.Groups, n) {
			id.Groups = append(id.Groups, n)
		}
	}
	return id, nil
}

// unlistedIdentity returns the identity of a numeric user that /etc/passwd lacks.
func unlistedIdentity(userName string, uid int, groupName string) (Identity, error) {
	own := daemonIdentity()
	switch {
	case groupName == "" && uid == own.UID:
		return own, nil
	case groupName == "":
		return Identity{}, fmt.Errorf("user %s: %w", userName, ErrNeedsGroup)
	}
	gid, err := lookupGID(groupName)
	if err != nil {
		return Identity{}, fmt.Errorf("user %s: %w", userName, err)
	}
	return Identity{User: userName, UID: uid, GID: gid, Own: uid == own.UID && gid == own.GID}, nil
}

// lookupGID returns the number of a group. A numeric group needs no entry.
func lookupGID(name string) (int, error) {
	g, err := user.LookupGroup(name)
	if gid, numeric := parseID(name); numeric && isUnlisted(err) {
		return int(gid), nil
	}
	if err != nil {
		return 0, fmt.Errorf("look up group %s: %w", name, err)
	}
	return strconv.Atoi(g.Gid)
}

func parseID(name string) (id uint32, numeric bool) {
	n, err := strconv.ParseUint(name, 10, 32)
	return uint32(n), err == nil
}

// isUnlisted reports whether a lookup found no entry. A container may lack the whole file.
func isUnlisted(err error) bool {
	return errors.Is(err, os.ErrNotExist) || errors.As(err, new(user.UnknownUserError)) ||
		errors.As(err, new(user.UnknownUserIdError)) || errors.As(err, new(user.UnknownGroupError))
}

// daemonIdentity is who the daemon itself runs as.
func daemonIdentity() Identity {
	own := Identity{User: "root", UID: os.Geteuid(), GID: os.Getegid(), Own: true}
	if own.UID != 0 {
		own.User = strconv.Itoa(own.UID)
	}
	return own
}

// withoutNames keeps an unknown user or group out of an error. After a hook's command that lacks its quotes, those
// words are arguments, such as a password.
func withoutNames(err error) error {
	switch {
	case errors.Is(err, ErrNeedsGroup):
		return fmt.Errorf("its user is %w", ErrNeedsGroup)
	case isUnlisted(err):
		return errors.New("its user or group does not exist")
	}
	return err
}

// Identity returns the identity that a script runs as: its own user and group, else script_user,
// else keepalived_script if that user exists, else the daemon's user. Under enable_script_security
// a script does not fall back to root.
func (p Policy) Identity(userName, groupName string) (Identity, error) {
	switch {
	case userName != "":
		id, err := LookupIdentity(userName, groupName)
		return id, withoutNames(err)
	case p.User != "":
		return LookupIdentity(p.User, p.Group)
	}
	own := daemonIdentity()
	if own.UID != 0 {
		return own, nil // the daemon cannot switch to another user
	}
	id, err := LookupIdentity(DefaultUser, "")
	if unknown := (user.UnknownUserError)(""); !errors.As(err, &unknown) {
		return id, err
	}
	if p.Secure {
		return Identity{}, errNoDefaultUser
	}
	return own, nil
}
