package api

import "testing"

func TestRoleOf(t *testing.T) {
	const self, operators = 500, 77
	group := Access{Operators: new(uint32(operators))}
	for name, tt := range map[string]struct {
		access Access
		caller Caller
		groups []uint32
		want   Role
	}{
		"root":                    {Access{}, Caller{UID: 0, GID: 9}, nil, RoleAdmin},
		"the daemon's user":       {Access{}, Caller{UID: self, GID: 9}, nil, RoleAdmin},
		"root's group":            {Access{}, Caller{UID: 9, GID: 0}, []uint32{0}, RoleNone},
		"primary group":           {group, Caller{UID: 9, GID: operators}, nil, RoleOperator},
		"supplementary group":     {group, Caller{UID: 9, GID: 9}, []uint32{4, operators}, RoleOperator},
		"a UID like the group's":  {group, Caller{UID: operators, GID: 9}, nil, RoleNone},
		"anybody, where all read": {Access{ReadAll: true}, Caller{UID: 9, GID: 9}, nil, RoleReader},
	} {
		if got := tt.access.roleOf(tt.caller, tt.groups, self); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestRoutesThatCouldGiveRootNeedTheAdminRole(t *testing.T) {
	for _, path := range []string{
		PathCheck, PathReload, PathConfig, PathVIPAdd, PathToken, PathBackup, PathRecover, PathPeers, PathAnnouncePlan,
		"/v1/new", "/owner/../v1/backup", PathStatus + "/../backup",
	} {
		if got := RoleFor(path); got != RoleAdmin {
			t.Errorf("%s is open to role %s", path, got)
		}
	}
	if !Forbidden(Require(t.Context(), RoleReader)) {
		t.Error("a request without a caller is permitted")
	}
}

func TestNewAccess(t *testing.T) {
	for group, want := range map[string]uint32{"root": 0, "4711": 4711} {
		if a, err := NewAccess(group, false); err != nil || a.Operators == nil || *a.Operators != want {
			t.Errorf("%s: %+v, %v", group, a, err)
		}
	}
	if a, err := NewAccess("no-such-group", true); err == nil || a != (Access{ReadAll: true}) {
		t.Errorf("unknown group: %+v, %v", a, err)
	}
	if _, err := NewAccess("", false); err != nil {
		t.Errorf("the default group need not exist: %v", err)
	}
}
