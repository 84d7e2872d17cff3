package script

import (
	"reflect"
	"testing"
)

func TestNumbersNeedNoEntry(t *testing.T) {
	for _, tt := range []struct {
		user, group string
		want        Identity
		err         string
	}{
		{user: "1975000", group: "1975001", want: Identity{User: "1975000", UID: 1975000, GID: 1975001}},
		{user: "1975000", group: "root", want: Identity{User: "1975000", UID: 1975000}},
		{user: "1975000", err: "write its group too"},
		{user: "1975000", group: "-1", err: "unknown group"},
		{user: "-1", group: "1975001", err: "unknown user"},
		{user: "4294967296", group: "1975001", err: "unknown user"}, // must not wrap around to root
	} {
		got, err := LookupIdentity(tt.user, tt.group)
		errorHas(t, err, tt.err)
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s %s: got %+v, want %+v", tt.user, tt.group, got, tt.want)
		}
	}
}
