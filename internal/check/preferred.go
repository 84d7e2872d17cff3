package check

// preference is what the cluster's preferred node adds to its priority. It is the least that decides.
const preference = 1

// Unpreferred undoes Preferring.
func (r Report) Unpreferred() Report {
	if r.Preferred {
		r.Preferred = false
		r.Priority -= preference
	}
	return r
}

// Preferring returns the report of the cluster's preferred node. The preference never outweighs a failing check.
func (r Report) Preferring() Report {
	if !r.Degraded {
		r.Preferred = true
		r.Priority += preference
	}
	return r
}
