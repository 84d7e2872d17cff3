package verdict

import (
	"slices"

	"github.com/raftvip/raftvip/internal/api"
)

// Narrow returns the status of one group, or st if there is no such group. The daemon lists the
// troubles of all groups with the first, so Narrow picks those of the group's addresses and owner.
func Narrow(st api.Status, group string) api.Status {
	i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return g.Name == group })
	if i < 0 || len(st.Groups) == 1 {
		return st
	}
	only := st.Groups[i]
	only.Troubles = nil
	for _, g := range st.Groups {
		for _, t := range g.Troubles {
			listed := slices.ContainsFunc(only.Addresses, func(a api.Address) bool { return a.Prefix.Addr() == t.Address })
			if listed || !t.Address.IsValid() && (t.Kind != api.TroubleDown || t.Node == only.Owner) {
				only.Troubles = append(only.Troubles, t)
			}
		}
	}
	st.Groups = []api.Group{only}
	return st
}
