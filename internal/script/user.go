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
func LookupIdentity(userName, groupName string) (Identity, error) {
	u, err := user.Lookup(userName)
	if unknown := (user.UnknownUserError)(""); errors.As(err, &unknown) {
		if _, nan := strconv.Atoi(userName); nan == nil {
			u, err = user.LookupId(userName)
		}
	}
	if err != nil {
		return Identity{}, fmt.Errorf("look up user %s: %w", userName, err)
	}
	id := Identity{User: u.Username}
	if id.UID, err = strconv.Atoi(u.Uid); err != nil {
		return Identity{}, fmt.Errorf("user %s: %w", userName, err)
	}
	gid := u.Gid
	if groupName != "" {
		g, err := user.LookupGroup(groupName)
		if unknown := (user.UnknownGroupError)(""); errors.As(err, &unknown) {
			if _, nan := strconv.Atoi(groupName); nan == nil {
				g, err = user.LookupGroupId(groupName)
			}
		}
		if err != nil {
			return Identity{}, fmt.Errorf("look up group %s: %w", groupName, err)
		}
		gid = g.Gid
	}
	if id.GID, err = strconv.Atoi(gid); err != nil {
		return Identity{}, fmt.Errorf("group of user %s: %w", userName, err)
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

// daemonIdentity is who the daemon itself runs as.
func daemonIdentity() Identity {
	own := Identity{User: "root", UID: os.Geteuid(), GID: os.Getegid(), Own: true}
	if own.UID != 0 {
		own.User = strconv.Itoa(own.UID)
	}
	return own
}

// Identity returns the identity that a script runs as: its own user and group, else script_user,
// else keepalived_script if that user exists, else the daemon's user. Under enable_script_security
// a script does not fall back to root.
func (p Policy) Identity(userName, groupName string) (Identity, error) {
	switch {
	case userName != "":
		return LookupIdentity(userName, groupName)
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
